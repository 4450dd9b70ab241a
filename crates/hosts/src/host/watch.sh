# shellcheck shell=sh disable=SC2086
# inputs: GROUP PROCESS STARTED
# Waits for the end of its input. Then it ends the processes of GROUP, if its first one, PROCESS, still runs since STARTED.
is_there() {
  line=
  read -r line <"/proc/$PROCESS/stat" || return 1
  # The start time comes after the program's name, which may have changed and may contain spaces.
  set -- ${line##*)}
  [ "${3:-}" = "$GROUP" ] && [ "${20:-}" = "$STARTED" ]
}
# The controller sends SIGTERM to a session that it drops, and sudo on a terminal passes that on to this script.
trap '' HUP INT TERM
echo watching
cat >/dev/null
if is_there 2>/dev/null; then
  # dash accepts `--` only after `-s TERM`. Other processes of the group may outlive the first one, or ignore SIGTERM.
  kill -s TERM -- "-$GROUP" || :
  i=0
  while kill -s 0 -- "-$GROUP" 2>/dev/null && [ "$i" -lt 10 ]; do sleep 0.2; i=$((i + 1)); done
  kill -s KILL -- "-$GROUP" 2>/dev/null || :
fi
