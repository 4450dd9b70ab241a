# shellcheck shell=sh
# inputs: DATA PORT_FILTER
# The state and the limits of etcd's process, whose ID is `etcd_pid`. For a healthy member, these functions start no program.

# Whether a debugger has stopped all threads. One like strace stops single threads for a moment.
# The exit status of `grep -L` differs between versions, so its output decides.
# shellcheck disable=SC2143
is_held_by_debugger() { [ -z "$(grep -L '^State:.t' "/proc/$etcd_pid"/task/*/status)" ]; }

# Reports whether a signal has stopped the process, which debugger holds it, and how much memory it uses.
report_process_status() {
  while read -r status_key status_value _; do
    case $status_key$status_value in
      # Our unit suspends the process for a moment while it stops.
      State:T) if [ "$active_state" != deactivating ]; then v runtime-stopped yes; fi;;
      TracerPid:[1-9]*) if is_held_by_debugger; then v runtime-tracer "$status_value"; fi;;
      RssAnon:*) v usage-memory-kib "$status_value"; break;;
    esac
  done <"/proc/$etcd_pid/status"
}

# Reports whether a thread is in uninterruptible sleep, which means that it waits for a disk.
report_wait_for_disk() {
  for thread in "/proc/$etcd_pid"/task/*; do
    while read -r status_key status_value _; do
      if [ "$status_key" != State: ]; then continue; fi
      if [ "$status_value" = D ]; then v runtime-waits-for-disk yes; return 0; fi
      break
    done <"$thread/status"
  done
}

# Reports a defragmentation. An interrupted one leaves its file behind, so only an open file counts.
report_defragmentation() {
  for new_database in "$DATA"/member/snap/db.tmp*; do
    if [ -f "$new_database" ] && is_among "$new_database" "/proc/$etcd_pid"/fd/*; then v runtime-defragments yes; fi
  done
}

# Reports the three addresses with the most connections to the member's ports.
report_top_clients() {
  ss -Htn state established "( $PORT_FILTER )" | sed 's/:[0-9]* *$//; s/.* //' | sort | uniq -c | sort -rn | head -n 3 |
    while read -r count_and_address; do v usage-connections "$count_and_address"; done
}

# Reports the number of open files and their limit. Near the limit, also reports who holds the connections.
report_open_files() {
  set -- "/proc/$etcd_pid"/fd/*
  v usage-open-files "$#"
  near_limit=200
  while read -r _ limit_name _ soft_limit _; do
    # The line is `Max open files SOFT HARD files`.
    if [ "$limit_name" != open ]; then continue; fi
    v usage-max-open-files "$soft_limit"
    if [ $(($# + near_limit)) -ge "$soft_limit" ]; then report_top_clients; fi
    break
  done <"/proc/$etcd_pid/limits"
}

# Reports all of the above. `report_adopted_member` must have run. The process may end meanwhile, so errors are ignored.
report_runtime() {
  etcd_pid=${adopted_pid:-$pid}
  if [ ! -r "/proc/${etcd_pid:-0}/fd" ]; then return 0; fi
  v runtime-pid "$etcd_pid"
  {
    report_process_status
    if find_frozen_group "$etcd_pid"; then v runtime-frozen yes; fi
    find_deleted_files "$etcd_pid"
    if [ -n "$deleted_files" ]; then v runtime-deleted-files yes; fi
    if [ -n "$replaced_files" ]; then v runtime-replaced-files yes; fi
    report_defragmentation
    report_open_files
    report_wait_for_disk
  } 2>/dev/null || :
}
