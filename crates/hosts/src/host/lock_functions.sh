# shellcheck shell=sh
# inputs: LOCK
# Functions about the holder of the lock in the folder LOCK.

# read_uptime: sets `up` to the host's uptime in seconds.
read_uptime() { read -r up _ </proc/uptime; up=${up%.*}; }

# holder: reads who holds the lock.
holder() {
  run='' process='' began='' taken='' json=''
  { read -r run; read -r process began taken; read -r json; } <"$LOCK/holder"
}

# print_holder: prints what `holder` has read.
print_holder() { read_uptime; printf 'held %s %s %s\n' "$taken" "$up" "$json"; }

# start_of PROCESS: sets `start` to its start time, or to nothing if there is no such process. Together they identify a process
# (proc_pid_stat(5)).
start_of() {
  start='' line=''
  case $1 in ''|*[!0-9]*) return 0;; esac
  { read -r line <"/proc/$1/stat"; } 2>/dev/null || return 0
  # shellcheck disable=SC2086
  set -- ${line##*)}
  start=${20:-}
}

# signal NAME PROCESS/START: fails if that process has ended.
signal() {
  start_of "${2%/*}"
  if [ "${2%/*}" -gt 1 ] 2>/dev/null && [ -n "$start" ] && [ "${2#*/}" = "$start" ]; then
    kill -s "$1" "${2%/*}" 2>/dev/null
  else
    return 1
  fi
}

# kill_holder: ends the process that holds the lock.
kill_holder() { signal KILL "$process/$began" || :; }
