# shellcheck shell=sh
# inputs: FILTER PID WAL
# Prints the kernel's counters for the host, for the process PID and its control groups, for the disk with WAL, and for the connections
# that FILTER selects. Each line begins with its source. A kernel may lack any of them.
show() { source=$1; shift; cat "$@" 2>/dev/null | sed "s/^/$source /"; }
show uptime /proc/uptime
show stat /proc/stat | head -n 1
for resource in cpu io memory; do show "host-$resource" "/proc/pressure/$resource"; done
show disk "/sys/dev/block/$(findmnt -nro MAJ:MIN -T "$WAL" 2>/dev/null | tail -n 1)/stat"
show thread "/proc/$PID"/task/*/schedstat
show group "/proc/$PID/cgroup" | while IFS=: read -r _ controllers path; do
  case ,$controllers, in
    ,,) show group "/sys/fs/cgroup$path/cpu.stat" "/sys/fs/cgroup$path/memory.events"
      show memory "/sys/fs/cgroup$path/memory.pressure" "/sys/fs/cgroup/unified$path/memory.pressure";;
    *,cpu,*) show group "/sys/fs/cgroup/cpu$path/cpu.stat";;
    *,memory,*) show group "/sys/fs/cgroup/memory$path/memory.oom_control";;
  esac
done
ss -tin state established "$FILTER" 2>/dev/null | head -n 2000 | tr -s ' ' | show tcp
