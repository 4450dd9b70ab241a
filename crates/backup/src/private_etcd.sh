# shellcheck shell=sh disable=SC2164,SC2086,SC3045
# inputs: CLUSTER_OPTIONS FILES LOG_LINES MEMORY RESTORE_OPTIONS SERVER_OPTIONS SNAPSHOT WORK
# Runs an etcd for a drill or a rewind in the new folder WORK, with the data of SNAPSHOT if there is one, until the input ends. That
# also happens if the controller is killed, so only this script makes and deletes the folder.
# Prints the process ID of etcd, and at the end the last LOG_LINES lines of its log.
set -eu
umask 077

# Prints the end of the log without the indented lines of stack traces, and deletes the programs and the folder.
print_log_and_clean_up() {
  grep -v '^[[:space:]]' "$WORK/log" | tail -n "$LOG_LINES" || :
  rm -rf "$unpacked" || :
  cd /
  rm -rf "$WORK"
}

# Deletes the folders that a power cut has left beside WORK. A folder that is in use stays: it was locked before it got its log.
delete_abandoned_folders() {
  for other_log in "${WORK%/*}"/drill-*/log "${WORK%/*}"/rewind-*/log; do
    if [ -f "$other_log" ]; then flock -n "${other_log%/*}" rm -rf "${other_log%/*}" || :; fi
  done
}

# Creates WORK, changes into it, and locks it through descriptor 4. From here on, error output goes into the log.
enter_locked_folder() {
  mkdir "$WORK"
  cd "$WORK"
  exec 4<.
  flock 4
  exec 2>log
}

# Stores the files with which the input begins. FILES has `size:name` for each. Fails if the input ends early.
receive_files() {
  for file in $FILES; do
    size=${file%:*} name=${file#*:}
    dd bs=1 count="$size" of="$name"
    [ "$(wc -c <"$name")" = "$size" ]
  done
}

# Leaves memory and disk time to a member that may run on this machine. MEMORY is in KiB, and does not count the mapped database.
limit_resources() {
  {
    echo 1000 >"/proc/$$/oom_score_adj" || :
    ionice -c 2 -n 7 -p $$ || :
    ulimit -d "$MEMORY" || :
  } 2>/dev/null
  ulimit -c 0
  export GOMEMLIMIT=$((MEMORY / 2))KiB
}

# Turns SNAPSHOT into etcd's data folder. The tool would sync its whole copy at once, and hold up the writes of a member on the same
# disk. So it is paused again and again, while the part that it has written is synced.
restore_snapshot() {
  tool=./etcdutl
  # etcd 3.4 has no etcdutl.
  if [ ! -e "$tool" ]; then tool=./etcdctl; fi
  "$tool" snapshot restore "$SNAPSHOT" $RESTORE_OPTIONS $CLUSTER_OPTIONS >&2 &
  tool_pid=$!
  while kill -STOP "$tool_pid"; do
    sync -d data/member/snap/db || :
    kill -CONT "$tool_pid" || :
    sleep 0.02
  done 2>/dev/null
  wait "$tool_pid"
}

# Starts etcd, prints its process ID, and kills it when the input ends. Meanwhile its database is synced in small portions.
serve_until_input_ends() {
  ./etcd $CLUSTER_OPTIONS $SERVER_OPTIONS >&2 &
  etcd_pid=$!
  # A background job gets /dev/null as its own input.
  exec 3<&0
  { cat <&3; kill -KILL "$etcd_pid"; } >&2 &
  while kill -0 "$etcd_pid"; do sync -d data/member/snap/db || :; sleep 0.3; done >/dev/null 2>&1 4<&- &
  echo "$etcd_pid" || :
  wait "$etcd_pid"
}

# If the controller dies while etcd is stopped, the kernel sends SIGHUP.
trap '' HUP PIPE
trap print_log_and_clean_up EXIT
trap 'exit 1' INT TERM
delete_abandoned_folders
enter_locked_folder
receive_files
limit_resources
unpack
if [ -n "$SNAPSHOT" ]; then restore_snapshot; fi
serve_until_input_ends
