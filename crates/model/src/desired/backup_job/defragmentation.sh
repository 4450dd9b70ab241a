# shellcheck shell=sh disable=SC2154
# inputs: DATABASE DEFRAGMENTATION_RESERVE DEFRAGMENTS LEAST_GAIN LOCK NEAR_QUOTA SAFE_VERSIONS
# Defragments this member before its file reaches the quota, and disarms the alarm NOSPACE once all members have room.
#
# Under that alarm the members cannot tell each other anything. So each one works out the same queue from the sizes of all, and
# acts only if it is the first at two looks with a pause between them. A member that has joined the queue ahead of another one
# thus looks again after that one has begun, and finds it busy.
PAUSE_SECONDS=3

# Whether the member whose status was read last is near the quota, and has enough free pages.
needs_defragmentation() {
  if ! reaches "$size" "$NEAR_QUOTA"; then return 1; fi
  if [ $(((size - in_use) * 100)) -ge $((size * LEAST_GAIN)) ]; then return 0; fi
  [ -n "$refuses_writes" ] && ! reaches "$in_use" "$NEAR_QUOTA"
}

has_safe_version() {
  for first_safe in $SAFE_VERSIONS; do
    if [ "${version%.*}" = "${first_safe%.*}" ] && [ "${version##*.}" -lt "${first_safe##*.}" ]; then return 1; fi
  done
}

# Fails unless all members are voters that serve in the term `own_term`. Sets the `first_in_queue`, the `successor` of a leader, the
# number of `members`, and `full_members`. Sets `asked_at` to the uptime before the first question for a size.
look_at_members() {
  endpoints=$(list_endpoints)
  members=$(echo "$endpoints" | wc -l)
  # This read waits for a member that is being defragmented, or has not caught up.
  for endpoint in $endpoints; do revision_at "$endpoint" >/dev/null 2>&1 || fail "$endpoint does not serve"; done
  read -r asked_at _ </proc/uptime
  queue='' successor='' full_members=''
  for endpoint in $endpoints; do
    read_status "$endpoint"
    if [ -n "$is_unhealthy" ] || [ "$term" != "$own_term" ]; then fail "$endpoint is a learner, has an alarm, or has another leader"; fi
    if [ "$id" = "$leader" ]; then role=leader; else role=follower successor=$id; fi
    if needs_defragmentation; then queue="$queue $role:$id"; fi
    if reaches "$size" "$NEAR_QUOTA"; then full_members=yes; fi
  done
  # shellcheck disable=SC2086
  first_in_queue=$(printf '%s\n' $queue | sort | sed -n '1s/.*://p')
}

# Fails while a run of etcd-ha holds the host's lock. A run that takes that lock from now on finds this one, and waits.
lock_out_runs() {
  mkdir -p "$LOCK"
  exec 9>>"$LOCK/maintenance"
  flock -n 9 || fail "another member on this host is being maintained"
  flock -n -s "$LOCK/lock" true || fail "a run of etcd-ha holds this host's lock"
}

# A new file has replaced the database, and older versions of etcd do not sync that.
defragment() { ctl --command-timeout 30m defrag >/dev/null && sync "${DATABASE%/*}"; }

defragment_if_due() {
  if [ "$DEFRAGMENTS" != true ] || ! needs_defragmentation; then return 0; fi
  has_safe_version || fail "etcd $version is not defragmented unattended, since that can corrupt its data"
  needed_kib=$(((in_use + DEFRAGMENTATION_RESERVE) / 1024))
  free_kib=$(cd "${DATABASE%/*}" && free_space)
  if [ "$free_kib" -lt "$needed_kib" ]; then fail "a defragmentation needs $((needed_kib / 1024)) MiB of disk space"; fi
  own_id=$id own_term=$term free_mib=$(((size - in_use) / 1048576))
  look_at_members
  if [ "$members" -lt 3 ] && [ -z "$refuses_writes" ]; then return 0; fi
  if [ "$first_in_queue" != "$own_id" ]; then return 0; fi
  sleep "$PAUSE_SECONDS"
  lock_out_runs
  look_at_members
  if [ "$first_in_queue" != "$own_id" ]; then return 0; fi
  read -r now _ </proc/uptime
  # The uptime has hundredths of a second. Half of the pause is left for the call itself.
  if [ $((${now%.*}${now#*.} - ${asked_at%.*}${asked_at#*.})) -gt $((PAUSE_SECONDS * 50)) ]; then
    fail "the defragmentation is postponed, since reading the members' status took more than $((PAUSE_SECONDS * 500)) ms"
  fi
  if [ "$own_id" = "$leader" ] && [ -n "$successor" ]; then
    act_and_exit "hand over the leadership before a defragmentation" ctl move-leader "$(env printf %x "$successor")"
  else
    act_and_exit "defragment the database, of which $free_mib MiB are free" defragment
  fi
}

disarm_if_due() {
  if [ -z "$refuses_writes" ] || reaches "$size" "$NEAR_QUOTA"; then return 0; fi
  own_term=$term
  look_at_members
  if [ -n "$full_members" ] || [ -z "$refuses_writes" ]; then return 0; fi
  lock_out_runs
  act_and_exit "disarm the alarm NOSPACE" ctl alarm disarm
}
