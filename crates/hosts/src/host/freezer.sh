# shellcheck shell=sh
# Functions for a process whose control group is frozen, in both versions of cgroups.

# has_line FILE LINE: whether the file exists and has that line.
has_line() {
  [ -r "$1" ] || return 1
  while read -r file_line; do
    if [ "$file_line" = "$2" ]; then return 0; fi
  done <"$1"
  return 1
}

# find_frozen_group PID: sets `frozen_group` to the folder of the process's control group, if that is frozen. Fails otherwise.
find_frozen_group() {
  [ -r "/proc/$1/cgroup" ] || return 1
  while IFS=: read -r _ controllers group_path; do
    if [ "$controllers" = freezer ]; then
      frozen_group=/sys/fs/cgroup/freezer$group_path
      # A group stays in the state FREEZING while one of its threads waits in the kernel.
      if has_line "$frozen_group/freezer.state" FROZEN || has_line "$frozen_group/freezer.state" FREEZING; then return 0; fi
    elif [ -z "$controllers" ]; then
      for frozen_group in "/sys/fs/cgroup$group_path" "/sys/fs/cgroup/unified$group_path"; do
        if has_line "$frozen_group/cgroup.events" 'frozen 1'; then return 0; fi
      done
    fi
  done <"/proc/$1/cgroup"
  return 1
}
