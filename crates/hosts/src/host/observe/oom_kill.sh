# shellcheck shell=sh
# inputs: UNIT
# Whether the kernel has killed the member's last process for lack of memory. On cgroups v1, systemd sees only a SIGKILL. On v2, it
# forgets the result `oom-kill` at the next start. The kernel's log has the kill in both cases, and the limit that was reached.

# Sets `kill_time` to the second at which the unit's last process ended. Fails unless SIGKILL has ended it. systemd logs no
# clean exit, so a kill from before the unit last became ready may not be that of the last process, and does not count.
find_time_of_kill() {
  last_exit=$(timeout 5 journalctl -b -q -n 1 -o export --output-fields=EXIT_CODE,EXIT_STATUS _PID=1 "UNIT=$UNIT" \
    EXIT_CODE=exited EXIT_CODE=killed EXIT_CODE=dumped 2>/dev/null) || return 1
  kill_time='' kill_uptime=0 exit_code='' exit_status=''
  for exit_field in $last_exit; do
    case $exit_field in
      __REALTIME_TIMESTAMP=*) kill_time=$((${exit_field#*=} / 1000000));;
      __MONOTONIC_TIMESTAMP=*) kill_uptime=${exit_field#*=};;
      EXIT_CODE=*) exit_code=${exit_field#*=};;
      EXIT_STATUS=*) exit_status=${exit_field#*=};;
    esac
  done
  [ -n "$kill_time" ] && [ "$exit_code" = killed ] && [ "$exit_status" = 9 ] && [ "$kill_uptime" -gt "$ready_since" ]
}

# Reads the kernel's log, and reports each kill of a process of the unit: whose memory ran out, and its limit in KiB.
report_kills_in_kernel_log() {
  limit_kib=
  while IFS= read -r kernel_line; do
    case $kernel_line in
      'memory: usage '*', limit '*)
        limit_kib=${kernel_line#*, limit }
        limit_kib=${limit_kib%%kB*};;
      oom-kill:*)
        # The name of the process follows, which the process chooses.
        kill_fields=${kernel_line%%,task=*},
        case $kill_fields in
          *,oom_memcg=*/"$UNIT",task_memcg=*) v usage-oom-kill "unit $limit_kib";;
          *,oom_memcg=*,task_memcg=*/"$UNIT"[,/]*) v usage-oom-kill "outer $limit_kib";;
          *,task_memcg=*/"$UNIT"[,/]*) v usage-oom-kill host;;
        esac;;
    esac
  done
}

# Reports the kill of the last process, if the member is down or has not become ready since. `report_units` must have run.
report_oom_kill() {
  if [ "$active_state" = active ] || ! has_crashed || ! find_time_of_kill; then return 0; fi
  # A large process takes seconds to end, and journald may read the kernel's report after systemd's message.
  timeout 5 journalctl -k -q -o cat --since "@$((kill_time - 10))" --until "@$((kill_time + 5))" 2>/dev/null |
    grep -e '^memory: usage ' -e '^oom-kill:' | report_kills_in_kernel_log
}
