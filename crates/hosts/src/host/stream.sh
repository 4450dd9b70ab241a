# shellcheck shell=sh disable=SC2086
# The beginning of a script whose output is streamed. It prints its process, its group and its start time, which together
# identify the process (proc_pid_stat(5)). Then it waits for its watcher, so that it does not start if the controller dies before.
line=
read -r line </proc/self/stat || :
set -- $line
echo "${1:-0} ${5:-0} ${22:-0}"
set --
read -r _ || exit 1
