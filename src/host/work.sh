# shellcheck shell=sh disable=SC2164,SC2154
# work: how much process $pid has worked since its start: CPU time in hundredths of a second, plus pages of 4 KiB read from
# disk (proc_pid_stat(5), proc_pid_io(5)). A process that only waits hardly works.
work() {
  # A process chooses its name, which may have line breaks. The kernel's numbers follow the last parenthesis of the last line.
  line=
  while read -r part; do line=$part; done <"/proc/$pid/stat" && [ -n "$line" ] || return 1
  # shellcheck disable=SC2086
  set -- ${line##*) }
  read=0
  while read -r key value; do case $key in read_bytes:) read=$value;; esac; done <"/proc/$pid/io" || return 1
  echo "$((${12} + ${13} + read / 4096))"
}
