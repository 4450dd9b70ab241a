# shellcheck shell=sh
# Stands in for the clock, the disk, systemd and etcd in the test of a year. A byte of a database or a backup counts as a MiB.
# shellcheck source=/dev/null
. "$WORLD/state"
read -r CAPACITY OWN_ID <"$WORLD/$MEMBER/disk"

date() { case $* in +%s) echo "$NOW";; *) command date "$@";; esac; }
sleep() {
  if [ "${slept:=0}" -lt 60 ]; then NOW=$((NOW + 5)) slept=$((slept + 5)); fi
  command sleep 0.02
}
sync() { :; }
curl() { :; }
with_login() { :; }
# That stand-in ends at once, and another test may get its process ID.
kill() { :; }
report() { :; }
due_time() { :; }
systemctl() { echo "$TRIGGER"; }

stat() {
  case $1$2 in -c%s) echo "$(($(command stat "$@") * 1048576))";; *) command stat "$@";; esac
}
df() { echo $(((CAPACITY - $(cat "$DATABASE" "$FOLDER"/*.db 2>/dev/null | wc -c)) * 1024)); }

print_status() {
  printf '"%s" : %s\n' ClusterID "$CLUSTER_ID" MemberID "$1" Revision "$REVISION" Version 3.6.18 Leader "$LEADER" IsLearner false \
    Endpoint "member$1"
}

# The timers of all members fire at the same time, so none sees the leases before all have begun.
list_leases() {
  for live in $LIVE; do until [ -e "$WORLD/leases/.$live" ]; do command sleep 0.01; done; done
  for path in "$WORLD"/leases/*; do echo "${path##*/}"; done
}

ctl_at() {
  asked=$1
  shift
  while [ "$1" = --command-timeout ]; do shift 2; done
  case $1:${2:-} in
    get:*) printf '"%s" : %s\n' Revision "$REVISION" Count "$KEYS";;
    endpoint:status) case $asked in *,*) for live in $LIVE; do print_status "$live"; done;; *) print_status "$OWN_ID";; esac;;
    endpoint:hashkv) echo '{"hash":1,"compact_revision":1}';;
    member:list) for listed in 1 2 3; do printf '"%s" : %s\n' ID "$listed" ClientURL "member$listed"; done;;
    snapshot:save) cp "$DATABASE" "$3";;
    lease:grant)
      echo "$3" >"$WORLD/leases/000$OWN_ID-$ROUND-$3"
      : >"$WORLD/leases/.$OWN_ID"
      echo "lease 000$OWN_ID-$ROUND-$3 granted";;
    lease:revoke) rm "$WORLD/leases/$3";;
    lease:list) list_leases;;
    lease:timetolive) [ -e "$WORLD/leases/$3" ] && echo "lease $3 granted with TTL(${3##*-}s), attached keys([])";;
  esac
}
