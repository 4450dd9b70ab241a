# shellcheck shell=sh disable=SC2154
# inputs: ENDPOINT JOB TLS
# Decides which member takes the backup of a round. Each waits for the voters before it, and steps in if none of them succeeds.
# A member that has taken a backup goes last, and moves up with each round. So the backups are spread over all hosts.
#
# The members tell each other by leases without keys, which change neither the data nor its revision, and expire by themselves.
# etcdctl cannot choose a lease's ID, so the TTL is the message. A message that is missed costs one more backup.
DONE=53
# The TTLs of a member that may still take the backup, by its place in the queue. Clients rarely choose such numbers.
WORKING='29 31 37 41 43 47'
# How many seconds later than this one another member's job may start.
PATIENCE=15
lease=

grant() { ctl_at "$ENDPOINT" lease grant "$1" 2>/dev/null | cut -d ' ' -f 2; }

# Holds a lease while this member may still take the backup. If it hangs, the others step in after 20 minutes.
begin_turn() {
  place=$(grep -sx '[0-5]' "$JOB/.place") || place=0
  own_ttl=$(echo "$WORKING" | cut -d ' ' -f $((place + 1)))
  begun=$(date +%s) lease=$(grant "$own_ttl")
  if [ -z "$lease" ]; then return; fi
  # shellcheck disable=SC2086
  with_login timeout 1200 "$OPENED" $TLS --endpoints "$ENDPOINT" \
    lease keep-alive "$lease" >/dev/null 2>&1 4<&- &
  renewing=$!
}

end_turn() {
  if [ -z "$lease" ]; then return 0; fi
  # If the renewal has ended early, another service's process may have its ID by now.
  if [ "$(cat "/proc/$renewing/cgroup" 2>/dev/null)" = "$(cat /proc/self/cgroup)" ]; then kill "$renewing" 2>/dev/null || :; fi
  ctl_at "$ENDPOINT" lease revoke "$lease" >/dev/null 2>&1 || :
  lease=
}

announce_backup() { grant "$DONE" >/dev/null; }

move_up_in_queue() { note place $((place > 0 ? place - 1 : 0)); }

go_to_end_of_queue() {
  other_voters=$(($(echo "$voters" | wc -l) - 1))
  note place $((other_voters < 5 ? other_voters : 5))
}

# took_it ID TTL: waits until that member has taken the backup, has failed, or has not shown up. A member whose lease has a higher
# TTL comes after this one, and is not waited for.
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
      case $answer in *'keys([])') ttl=${answer#*TTL\(} ttl=${ttl%%s*};; *) continue;; esac
      if [ "$ttl" = "$DONE" ]; then found="$found $id"; fi
      # A message from before the member has begun this round is about an earlier round.
      case " $WORKING " in *" $ttl "*) working=${working:-$id} working_ttl=$ttl found='';; esac
    done
    if [ -n "$found" ]; then
      # These leases may outlive the round, and must not count for the next one.
      note seen "$(tail -c 1700 "$JOB/.seen" 2>/dev/null)$found"
      return 0
    fi
    if [ -z "$working" ] && [ "$waited" -ge "$PATIENCE" ]; then return 1; fi
    if [ -n "$working" ] && [ "$working_ttl" -gt "$2" ]; then return 1; fi
    case $leases in *"$working"*) sleep 1;; *) return 1;; esac
  done
}

# Of two members with the same place in the queue, the one that `voters` has first goes first.
another_took_it() {
  highest_ttl=$own_ttl
  for voter in $(echo "$voters" | cut -d ' ' -f 2); do
    if [ "$voter" = "$own_id" ]; then
      if [ "$place" = 0 ]; then break; fi
      highest_ttl=$((own_ttl - 1))
    elif took_it "$voter" "$highest_ttl"; then
      return 0
    fi
  done
  return 1
}
