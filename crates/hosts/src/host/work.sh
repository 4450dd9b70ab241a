# shellcheck shell=sh disable=SC2164
# inputs: DATA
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

# incoming_snapshot: prints how many bytes of the leader's snapshot process $pid has stored in $DATA. Fails if no transfer is
# under way. A process that was killed leaves its file behind, so only an open one counts.
incoming_snapshot() {
  for partial in "$DATA"/member/snap/tmp*; do
    [ -f "$partial" ] || continue
    for descriptor in "/proc/$pid"/fd/*; do
      # shellcheck disable=SC3013
      if [ "$descriptor" -ef "$partial" ] && stat -c %s "$partial" 2>/dev/null; then return 0; fi
    done
  done
  return 1
}

# report_incoming_snapshot: prints that size as a fact. Starts no process unless there is such a file.
report_incoming_snapshot() {
  set -- "$DATA"/member/snap/tmp*
  if [ -e "$1" ] && received=$(incoming_snapshot); then v incoming-snapshot "$received"; fi
}
