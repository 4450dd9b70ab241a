# shellcheck shell=sh disable=SC2154
# inputs: COMPACTS COMPACT_FROM DEFAULT_RETENTION ENDPOINT JOB LEAST_GAIN NEAR_QUOTA TLS
# Compacts the oldest history before it fills the quota. Sizes are in bytes, and the thresholds in percent of the quota.
#
# etcd does not report how much of its database is history. The sizes of the values that the last revisions have replaced give an
# estimate, and the number of outdated revisions gives an upper bound.
SAMPLED_REVISIONS=64
# etcd's default for `max-request-bytes`.
LARGEST_VALUE=1572864
# A compaction aims at this use of the quota.
COMPACT_TO=50
# From this use on, the upper bound is reason enough.
LAST_RESORT=95

# first_watch_answer ARGUMENT...: etcdctl goes on watching, so nobody waits for its end.
first_watch_answer() {
  # If only the function were redirected, dash would keep a copy of stderr open, and the caller would wait for that pipe.
  # shellcheck disable=SC2086
  { exec 2>/dev/null; with_login timeout 30 "$OPENED" $TLS --endpoints "$ENDPOINT" watch "$@" -w json & } | head -n 1
}

# Prints the oldest readable revision. A watch from a compacted revision reports it. The key `health` need not exist.
oldest_revision() {
  if ctl get health --rev 1 >/dev/null 2>&1; then echo 1; return; fi
  first_watch_answer health --rev 1 | number CompactRevision | grep . || fail "etcd did not report its oldest revision"
}

# count_keys_at REVISION
count_keys_at() { count_keys --rev "$1" | field Count | grep . || fail "etcd did not report the number of its keys"; }

# Sets `estimated_history_bytes` and `max_history_bytes` for the history from the revision `oldest` on.
measure_history() {
  sampled=$((revision - oldest < SAMPLED_REVISIONS ? revision - oldest : SAMPLED_REVISIONS))
  keys_now=$(count_keys_at "$revision")
  keys_before_sample=$(count_keys_at $((revision - sampled)))
  keys_at_oldest=$(count_keys_at "$oldest")
  # A revision either adds a key, or outdates a value. A transaction may do many of both, so the larger result counts.
  outdated=$((revision - oldest - (keys_now - keys_at_oldest)))
  outdated_in_sample=$((sampled - (keys_now - keys_before_sample)))
  max_history_bytes=$(((outdated > outdated_in_sample ? outdated : outdated_in_sample) * LARGEST_VALUE))
  estimated_history_bytes=0
  # The values of a large deletion could fill the memory. They stay as long as possible, since `undelete` may need them.
  if [ $((keys_before_sample - keys_now)) -gt "$sampled" ]; then return 0; fi
  # The answer also has the revisions that clients have written since the status was read. Those are not part of the sample.
  in_base64=$(first_watch_answer --prefix '' --prev-kv --rev $((revision - sampled + 1)) | grep -oE '"(prev_)?kv":[{][^}]*' |
    sed -nE "/^.kv.:.*.mod_revision.:$((revision + 1))(,|\$)/q; /^.prev_kv/p" | wc -c)
  estimated_history_bytes=$((in_base64 * 3 * (revision - oldest) / 4 / sampled))
}

# Sets `kept_percent` to the share of the revisions that stays. 100 means that a compaction would not free enough.
choose_kept_share() {
  kept_percent=100 least_gain=$((quota * LEAST_GAIN / 100))
  if [ -n "$refuses_writes" ] && reaches "$in_use" "$NEAR_QUOTA"; then
    # NOSPACE is active: discard all history, if that can bring the use below NEAR_QUOTA.
    if ! reaches $((in_use - max_history_bytes)) "$NEAR_QUOTA"; then kept_percent=0; fi
  elif [ "$estimated_history_bytes" -ge "$least_gain" ]; then
    # Discard enough history to reach COMPACT_TO.
    kept_percent=$((100 - 100 * (in_use - quota * COMPACT_TO / 100) / estimated_history_bytes))
    # Keep at least 10 %, so that etcd does not cancel watchers that lag a little.
    if [ "$kept_percent" -lt 10 ]; then kept_percent=10; fi
  elif reaches "$in_use" "$LAST_RESORT" && [ "$max_history_bytes" -ge "$least_gain" ]; then
    # This may free nothing, so it is only repeated after the use has changed by half a percent.
    use_in_steps=$((in_use * 200 / quota))
    if [ "$use_in_steps" != "$(cat "$JOB/.last-resort" 2>/dev/null)" ]; then kept_percent=50; fi
    note last-resort "$use_in_steps"
  fi
}

# count_free_pages ENDPOINT REVISION: a member counts pages as free only some commits after a compaction. It refuses to repeat that
# compaction, but waits for it, and commits.
count_free_pages() {
  for _ in 1 2; do ctl_at "$1" --dial-timeout 1s --command-timeout 5s compaction --physical "$2" >/dev/null 2>&1 || :; done
}

compact_to() {
  if ! answer=$(ctl --command-timeout 30m compaction --physical "$1" 2>&1); then
    # Another member has compacted at least as far, in the same moment.
    case $answer in *'has been compacted'*) ;; *) printf '%s\n' "$answer" >&2; return 1;; esac
  fi
  count_free_pages "$ENDPOINT" "$1"
}

compact_if_due() {
  if [ "$COMPACTS" != true ] || [ "$retention" != "$DEFAULT_RETENTION" ]; then return 0; fi
  # The leader acts for all. Another member only gets further if it has a lower quota, or the leader's host does nothing.
  if [ "$id" = "$leader" ]; then threshold=$COMPACT_FROM; else threshold=$NEAR_QUOTA; fi
  if ! reaches "$in_use" "$threshold"; then return 0; fi
  key_of_kubernetes=$(ctl get compact_rev_key --keys-only)
  if [ -n "$key_of_kubernetes" ]; then return 0; fi
  oldest=$(oldest_revision)
  # Another member may just have compacted. An outdated size would cost history that can stay, or hold up a defragmentation.
  if [ "$oldest" -gt 1 ] && reaches "$in_use" "$NEAR_QUOTA"; then
    count_free_pages "$ENDPOINT" "$oldest"
    read_status "$ENDPOINT"
  fi
  if [ "$oldest" -ge "$revision" ] || ! reaches "$in_use" "$threshold"; then return 0; fi
  measure_history
  choose_kept_share
  if [ "$kept_percent" -ge 100 ]; then return 0; fi
  new_oldest=$((revision - (revision - oldest) * kept_percent / 100))
  act_and_exit "compact the history up to revision $new_oldest, since $((in_use * 100 / quota)) % of the quota is in use" \
    compact_to "$new_oldest"
}
