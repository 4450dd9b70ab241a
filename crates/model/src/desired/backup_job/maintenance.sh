# shellcheck shell=sh disable=SC2154,SC2034
# inputs: COMPACT_FROM DATABASE DEFAULT_QUOTA ENDPOINT FENCE HISTORY JOB MAINTENANCE_COMMAND MEMBER UNIT
# Keeps the database below its quota. A service of its own runs `maintain_forever` on each member. Sizes are in bytes.

# reaches SIZE PERCENT: whether the size is at least that share of the quota.
reaches() { [ $(($1 * 100)) -ge $((quota * $2)) ]; }

# Reads `quota` and `retention` from the environment of the running etcd. Fails if etcd is not running.
read_member_options() {
  pid=$(systemctl show "$UNIT" -p MainPID --value) || return
  options=$(grep -szE '^ETCD_(NAME|QUOTA_BACKEND_BYTES|AUTO_COMPACTION_RETENTION)=[A-Za-z0-9._-]*$' "/proc/$pid/environ" | tr '\0' ' ')
  if [ -z "$options" ]; then return 1; fi
  quota=$DEFAULT_QUOTA retention=''
  for option in $options; do
    case $option in
      ETCD_QUOTA_BACKEND_BYTES=[1-9]*) quota=${option#*=};;
      ETCD_AUTO_COMPACTION_RETENTION=*) retention=${option#*=};;
    esac
  done
}

# read_status ENDPOINT: sets a variable for each field below. `refuses_writes` stands for NOSPACE, and `is_unhealthy` for the rest.
read_status() {
  status=$(ctl_at "$1" --command-timeout 5s endpoint status -w json 2>/dev/null) || fail "$1 did not report its status"
  id='' leader='' term='' version='' revision=0 size=0 in_use=0 refuses_writes='' is_unhealthy=''
  for pair in $(printf %s "$status" | tr -d '"*?' | tr ',{}[]' '     '); do
    case $pair in
      alarm:NOSPACE) refuses_writes=yes;;
      alarm:*|isLearner:true) is_unhealthy=yes;;
      version:*) version=${pair#*:};;
      *:*[!0-9]*) ;;
      member_id:*) id=${pair#*:};;
      leader:*) leader=${pair#*:};;
      raftTerm:*) term=${pair#*:};;
      revision:*) revision=${pair#*:};;
      dbSize:*) size=${pair#*:};;
      dbSizeInUse:*) in_use=${pair#*:};;
    esac
  done
  if [ -z "$leader" ]; then fail "$1 has no leader"; fi
  if [ "$in_use" = 0 ]; then fail "$1 did not report the size in use of its database"; fi
}

# Prints the first client URL of each member, and `unstarted` for one that has none. Fails if the list is empty.
list_endpoints() {
  # The columns are: ID, status, name, peer URLs, client URLs, and whether it is a learner.
  ctl member list | sed 's/^[^,]*, unstarted,.*/unstarted/; s/^[^,]*, [^,]*, [^,]*, [^ ]* \([^,]*\),.*/\1/' | grep .
}

# act_and_exit TEXT COMMAND...: runs the command, and adds it to the history of runs. TEXT has no character that JSON escapes.
act_and_exit() {
  action=$1 begun=$(date -u +%Y-%m-%dT%H:%M:%SZ) code=0 result='done'
  shift
  "$@" >/dev/null || code=1 result=failed
  run=$(echo "$begun" | tr -d :-)-$(od -An -N4 -tx4 /dev/urandom | tr -d ' ')
  (append_to_log "${HISTORY%/*}/" "./${HISTORY##*/}" "{\"format\":1,\"time\":\"$begun\",\"run\":\"$run\",\"by\":\"root@$MEMBER\",\
\"command\":\"$MAINTENANCE_COMMAND\",\"version\":\"$(echo "$version" | tr -cd 0-9.)\",\"exit\":$code,\"result\":\"$result\",\
\"actions\":[{\"text\":\"$action\",\"hosts\":[\"$MEMBER\"]}]}
")
  echo "$result: $action"
  exit "$code"
}

# Runs at most one action and exits, because an action makes the status stale.
maintain() {
  read_status "$ENDPOINT"
  if [ -n "$refuses_writes" ]; then note alarm NOSPACE; else rm -f "$JOB/.alarm"; fi
  if [ -n "$is_unhealthy" ]; then return 0; fi
  compact_if_due
  defragment_if_due
  disarm_if_due
}

# etcd is only asked if the file is large, since a login is a write to its log.
is_worth_a_look() {
  if [ -e "$FENCE" ] || ! read_member_options; then return 1; fi
  [ -e "$JOB/.alarm" ] || reaches "$(stat -c %s "$DATABASE" 2>/dev/null || echo 0)" "$COMPACT_FROM"
}

maintain_forever() {
  quota=$DEFAULT_QUOTA said_before=''
  while [ -e "$JOB/run.sh" ]; do
    if is_worth_a_look; then
      set +e; said=$(set -e; maintain 2>&1); set -e
      # An obstacle that lasts is in the journal once.
      if [ -n "$said" ] && [ "$said" != "$said_before" ]; then printf '%s\n' "$said"; fi
      said_before=$said
    fi
    # One second per 64 MiB of quota, so that clients write about the same share of any quota between two looks.
    seconds=$((quota / 67108864))
    sleep $((seconds < 1 ? 1 : seconds > 60 ? 60 : seconds))
  done
}
