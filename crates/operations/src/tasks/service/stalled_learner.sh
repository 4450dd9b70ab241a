# shellcheck shell=sh
# inputs: DATA UNIT
# A new member announces itself through raft, and is ready once it has applied that entry. If the leader's snapshot contains the entry
# already, etcd waits 7 s before it announces itself again. A restart is faster, and costs nothing while the member has no vote.

# Whether the member has taken a snapshot into use. The received database has the suffix `.snap.db` until then.
has_applied_snapshot() {
  for received_database in "$DATA"/member/snap/*.snap.db; do
    if [ -e "$received_database" ]; then return 1; fi
  done
  for raft_snapshot in "$DATA"/member/snap/*.snap; do
    if [ -e "$raft_snapshot" ]; then return 0; fi
  done
  return 1
}

# Whether the member's process does no work for a tenth of a second. One that loads a large database is busy.
is_member_idle() {
  pid=$(systemctl show "$UNIT" -p MainPID --value)
  work_before=$(work) || return 1
  sleep 0.1
  work_after=$(work) || return 1
  [ $((work_after - work_before)) -le 1 ]
}

# Watches the first seconds of a learner's first start, and restarts the learner once if it idles after a snapshot.
# The unit deletes the file `join` when the member is ready.
restart_learner_if_stalled() {
  rounds_left=50
  while [ -e join ] && [ "$rounds_left" -gt 0 ]; do
    if has_applied_snapshot && is_member_idle && [ -e join ]; then
      timeout 2 systemctl restart "$UNIT" || :
      return
    fi
    sleep 0.04
    rounds_left=$((rounds_left - 1))
  done
}
