# shellcheck shell=sh disable=SC2154,SC2034,SC2153
# inputs: ACTIVE ENDPOINT JOB TLS
# provided: is_pod
# Asks the members whether this one has the cluster's data.

# with_login COMMAND...: etcdctl takes a password only in an argument, which all users can read, or in its environment.
with_login() (
  open_etcdctl "$ACTIVE/bin"
  # The inventory's login comes before the job's own user.
  for login in "$JOB/login" "$JOB/.own-login"; do
    if [ -f "$login" ]; then IFS= read -r ETCDCTL_USER <"$login"; export ETCDCTL_USER; break; fi
  done
  NO_PROXY='*' exec "$@" 6<&6
)

# ctl_at ENDPOINTS ARGUMENT...
ctl_at() {
  # shellcheck disable=SC2086
  with_login "$OPENED" $TLS --dial-timeout 5s --endpoints "$@"
}

ctl() { ctl_at "$ENDPOINT" --command-timeout 15s "$@"; }

# field NAME: its values in the output of `-w fields`.
field() { sed -n "s/^\"$1\" : //p" | tr -d '"'; }

# Whether etcd's authentication keeps the job out.
is_denied() { ctl_at "$ENDPOINT" get health --consistency s 2>&1 >/dev/null | grep -Eq 'etcdserver: (permission denied|user name|authentication failed)'; }

# etcdctl 3.4 has no `--count-only`.
# shellcheck disable=SC2120
count_keys() { ctl --command-timeout 2m get '' --from-key --keys-only --limit 1 -w fields "$@"; }

# revision_at ENDPOINT: after this linearizable read, the member has all acknowledged writes.
revision_at() { ctl_at "$1" --command-timeout 15s get health --keys-only -w fields | field Revision | grep .; }

# Reads `endpoint status`, and prints `ROLE ID ENDPOINT` for each voter that has a leader: followers first, by their IDs.
serving() {
  tr -d '"' | while read -r key _ value; do
    case $key in
      MemberID) id=$value;;
      Leader) leader=$value;;
      IsLearner) learner=$value;;
      Endpoint) if [ "$learner" = false ] && [ "$leader" != 0 ]; then
          if [ "$id" = "$leader" ]; then echo "leader $id $value"; else echo "follower $id $value"; fi
        fi;;
    esac
  done | sort -u -k 1,2
}

# Sets `own_id`, `cluster_id`, the `endpoints` of all members, and `voters` as `serving` prints them.
survey() {
  revision_at "$ENDPOINT" >/dev/null
  own=$(ctl endpoint status -w fields)
  list=$(ctl member list -w fields)
  own_id=$(echo "$own" | field MemberID)
  cluster_id=$(env printf %x "$(echo "$own" | field ClusterID)")
  endpoints=$(echo "$list" | field ClientURL | paste -s -d ' ')
  refuse_stray
  voters=$({ echo "$own"; ctl_at "$(echo "$endpoints" | tr ' ' ,)" endpoint status -w fields 2>/dev/null || :; } | serving)
}

# Whether the member is still the one that `survey` has seen. A restore gives it other IDs, and an upgrade another version.
is_as_surveyed() {
  present=$(ctl endpoint status -w fields) || fail "the member does not answer after its snapshot"
  for key in ClusterID MemberID Version; do
    if [ "$(echo "$present" | field "$key")" != "$(echo "$own" | field "$key")" ]; then return 1; fi
  done
}

# Prints the median of the voters' clocks, in seconds since the epoch, so that one wrong clock dates no backup. etcd tells the time
# only in an HTTP header, so this host's clock decides without curl, and between an even number of clocks.
time_of_members() {
  others='' asked_at=$(date +%s)
  if command -v curl >/dev/null; then
    others=$(echo "$voters" | while read -r _ id endpoint; do
      if [ -z "$id" ] || [ "$id" = "$own_id" ]; then continue; fi
      # shellcheck disable=SC2086
      told=$(curl -q -s --noproxy '*' -m 2 $TLS -D - -o /dev/null --url "$endpoint/version" </dev/null | sed -n 's/^[Dd]ate: //p' | tr -d '\r')
      if [ -n "$told" ]; then date -d "$told" +%s || :; fi
    done)
  fi
  own_time=$(date +%s)
  # shellcheck disable=SC2086
  set -- $others "$own_time"
  if [ $(($# % 2)) = 0 ]; then set -- "$@" "$own_time"; fi
  median=$(printf '%s\n' "$@" | sort -n | sed -n "$(($# / 2 + 1))p")
  # The answers have taken some time.
  if [ "$median" -ge "$asked_at" ] && [ "$median" -le "$own_time" ]; then echo "$own_time"; else echo "$median"; fi
}

# A member that was restored or forced into a new cluster by hand agrees with itself. The members of the last run decide.
refuse_stray() {
  # It becomes part of a program, and another user may have replaced the file.
  recorded=$(sed -n 's/^HA_CLUSTER_ID=\([0-9a-f]*\)$/\1/p' "$ACTIVE/etcd.conf" | head -n 1)
  all=0 with=0 apart=0
  former=$(sed -n "s/^$recorded //p" "$JOB/.members" 2>/dev/null) || :
  set -f
  for endpoint in $former; do
    all=$((all + 1))
    case " $endpoints " in *" $endpoint "*) with=$((with + 1)); continue;; esac
    id=$(ctl_at "$endpoint" endpoint status -w fields 2>/dev/null | serving | cut -d ' ' -f 2)
    if [ -n "$id" ] && ! echo "$list" | field ID | grep -qx "$id"; then apart=$((apart + 1)); fi
  done
  set +f
  if [ $((apart * 2)) -gt "$all" ] || { [ "$cluster_id" != "$recorded" ] && [ $((with * 2)) -le "$all" ]; }; then
    fail "this member is not in the same cluster as the other members" data
  fi
  if [ -n "${is_pod:-}" ]; then refuse_emptied_pod; fi
  note members "$recorded $endpoints"
}

# A pod that loses its data founds an empty cluster, perhaps with the old ID. If it is the only member, no other one contradicts it.
refuse_emptied_pod() {
  present_revision=$(echo "$own" | field Revision)
  former_revision=$(cat "$ACTIVE/revision" 2>/dev/null) || :
  if [ "$cluster_id" != "$recorded" ]; then
    fail "this member has data of another cluster; if it is the right data, run \`etcd-ha adopt\` again, and \`etcd-ha deploy\`" data
  fi
  if [ "$present_revision" -lt "${former_revision:-0}" ]; then
    fail "this member's data was lost, or restored by hand; if it is the right data, delete $ACTIVE/revision on its host" data
  fi
  (enter "$ACTIVE"; require_own; echo "$present_revision" >revision)
}

# hash_at ENDPOINT REVISION: prints `COMPACTED-REVISION HASH`. Only hashes of the same range can be compared.
hash_at() {
  upto=$2
  if ! json=$(ctl_at "$1" --command-timeout 5m endpoint hashkv --rev "$2" -w json); then
    # Older versions refuse the revision of the last compaction, even if it is the current one.
    json=$(ctl_at "$1" --command-timeout 5m endpoint hashkv -w json) || return
    upto=$(echo "$json" | number revision)
  fi
  echo "$(echo "$json" | number compact_revision)-$upto $(echo "$json" | number hash)"
}

# opinion ENDPOINT: prints `same` or `differs`, or nothing if that member cannot be compared. A compaction may come in between.
opinion() {
  for _ in 1 2 3; do
    if ! { early=$(revision_at "$1") && at=$(revision_at "$ENDPOINT") && late=$(revision_at "$1"); }; then return; fi
    if [ "$at" -lt "$early" ] || [ "$at" -gt "$late" ]; then echo differs; return; fi
    if ours=$(hash_at "$ENDPOINT" "$at") && theirs=$(hash_at "$1" "$at") && [ "${ours% *}" = "${theirs% *}" ]; then
      if [ "$ours" = "$theirs" ]; then echo same; else echo differs; fi
      return
    fi
  done
}

# note_comparison OPINIONS: for `etcd-ha status`. If the data differs, the note has the IDs of the members that took part.
note_comparison() {
  if [ -z "$1" ]; then return 0; fi
  ids=
  case $1 in *differs*) ids="$own_id $(echo "$1" | cut -d ' ' -f 2 | paste -s -d ' ')";; esac
  note compared "$(date +%s) $ids"
}

# Fails unless most of the members that can be compared have this one's data. Sets `same` to the number of others that do.
compare() {
  opinions=$(echo "$voters" | while read -r _ id endpoint; do
    if [ -n "$id" ] && [ "$id" != "$own_id" ]; then opinion "$endpoint" 2>/dev/null </dev/null | sed "s/$/ $id/"; fi
  done)
  note_comparison "$opinions"
  same=$(echo "$opinions" | grep -c same) || :
  if [ "$(echo "$opinions" | grep -c differs)" -gt "$same" ]; then fail "this member's data differs from that of the other members" data; fi
}
