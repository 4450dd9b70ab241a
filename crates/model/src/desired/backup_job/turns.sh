# shellcheck shell=sh disable=SC2154
# inputs: ENDPOINT JOB TLS
# Decides which member takes the backup of a round. Each waits for the voters before it, and steps in if none of them succeeds.
#
# The members tell each other by leases without keys, which change neither the data nor its revision, and expire by themselves.
# etcdctl cannot choose a lease's ID, so the TTL is the message. A message that is missed costs one more backup.
WORKING=29 DONE=53
# How many seconds later than this one another member's job may start.
PATIENCE=15
lease=

grant() { ctl_at "$ENDPOINT" lease grant "$1" 2>/dev/null | cut -d ' ' -f 2; }

# Holds a lease while this member may still take the backup. If it hangs, the others step in after 20 minutes.
begin_turn() {
  begun=$(date +%s) lease=$(grant "$WORKING")
  if [ -z "$lease" ]; then return; fi
  # shellcheck disable=SC2086
  with_login timeout 1200 "$OPENED" $TLS --endpoints "$ENDPOINT" \
    lease keep-alive "$lease" >/dev/null 2>&1 4<&- &
  renewing=$!
}

end_turn() {
  if [ -z "$lease" ]; then return 0; fi
  kill "$renewing" 2>/dev/null || :
  ctl_at "$ENDPOINT" lease revoke "$lease" >/dev/null 2>&1 || :
  lease=
}

announce_backup() { grant "$DONE" >/dev/null; }

# took_it ID: waits until that member has taken the backup, has failed, or has not shown up.
took_it() {
  # The IDs of the leases that a member grants begin with the last 15 bits of its own ID, and rise.
  prefix=$(printf %04x $((0x$(env printf %016x "$1" | tail -c 4) & 0x7fff)))
  working='' found='' seen=$(cat "$JOB/.seen" 2>/dev/null) || :
  while :; do
    waited=$(($(date +%s) - begun))
    leases=$(ctl lease list 2>/dev/null | grep "^$prefix" | sort) || :
    for id in $(echo "$leases" | tail -n 20); do
      case $seen in *"$id"*) continue;; esac
      answer=$(ctl lease timetolive "$id" --keys 2>/dev/null) || continue
      seen="$seen $id"
      case $answer in
        *"TTL(${DONE}s)"*'keys([])') found="$found $id";;
        *"TTL(${WORKING}s)"*'keys([])') working=${working:-$id};;
      esac
    done
    if [ -n "$found" ]; then
      # These leases may outlive the round, and must not count for the next one.
      note seen "$(tail -c 1700 "$JOB/.seen" 2>/dev/null)$found"
      return 0
    fi
    if [ -z "$working" ] && [ "$waited" -ge "$PATIENCE" ]; then return 1; fi
    case $leases in *"$working"*) sleep 1;; *) return 1;; esac
  done
}

another_took_it() {
  for voter in $(echo "$voters" | cut -d ' ' -f 2); do
    if [ "$voter" = "$own_id" ]; then break; fi
    if took_it "$voter"; then return 0; fi
  done
  return 1
}
