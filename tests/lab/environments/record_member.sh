# shellcheck shell=sh
# Prints what a host shows of its member, as soon as the unit has the sub-state $1. A line `==> NAME` begins each file or output.
until properties=$(systemctl show etcd.service) && printf '%s\n' "$properties" | grep -qx "SubState=$1"; do sleep 0.1; done
property() { printf '%s\n' "$properties" | sed -n "s/^$1=//p"; }
pid=$(property MainPID) group=$(property ControlGroup)

# A process that is killed meanwhile has no files.
print_files() {
  for file; do
    if text=$(cat "$file" 2>/dev/null); then printf '==> %s\n%s\n' "$file" "$text"; fi
  done
}

# shellcheck disable=SC2046
print_files "/proc/$pid/cgroup" "/proc/$pid/comm" "/proc/$pid/status" "/proc/$pid/limits" /proc/locks $(property DropInPaths)
if [ -n "$group" ]; then
  print_files "/sys/fs/cgroup$group/cgroup.procs" "/sys/fs/cgroup$group/cgroup.events" "/sys/fs/cgroup$group/cgroup.freeze" \
    "/sys/fs/cgroup/systemd$group/cgroup.procs" /sys/fs/cgroup/freezer/*/freezer.state
fi
printf '==> properties\n%s\n' "$properties"
echo '==> version'
systemctl --version | head -n 1
echo '==> last-exit'
journalctl -b -q -n 1 -o export --output-fields=EXIT_CODE,EXIT_STATUS _PID=1 UNIT=etcd.service EXIT_CODE=exited EXIT_CODE=killed EXIT_CODE=dumped
echo '==> kernel-log'
# The last whole report of the OOM killer, without the lines of its stack trace.
journalctl -k -q -o cat -n 400 | tac | sed -n '/Killed process/,/invoked oom-killer/{p;/invoked oom-killer/q;}' | tac | grep -v '^ ' || :
