# shellcheck shell=sh disable=SC3013
# inputs: AFTERMATH AGAIN HEAD LOCK OWN SILENCE
# Takes the lock for the run OWN, prints `taken`, and holds it until SILENCE seconds pass without input. Needs lock_functions.sh and
# origin.sh.
#
# The file `holder` names the holder. It exists only while the lock is held, or if a holder was killed: then the next one
# replaces it. The file `last` names the last holder, and stays. AGAIN means that this run has held the lock before.
answer() { printf '%s\n' "$*"; exit 0; }

# Sets `left` to the processes of the scripts that are at work, and their children, which may have closed the file. Nothing is
# read that another user can write. The name of an open file is compared before the file itself, which may be on a server that
# is gone. That it is the same file decides.
at_work() {
  left='' todo=''
  for file in /proc/[0-9]*/fd/8; do
    case $(readlink "$file" 2>/dev/null) in
      */work) if [ "$file" -ef "$LOCK/work" ]; then process=${file#/proc/}; todo="$todo ${process%%/*}"; fi;;
    esac
  done
  while [ -n "$todo" ]; do
    next=
    for process in $todo; do
      start_of "$process"
      left="$left $process/$start"
      for task in "/proc/$process"/task/*; do
        children=
        { read -r children <"$task/children"; } 2>/dev/null || :
        next="$next${children:+ $children}"
      done
    done
    todo=$next
  done
}

command -v flock >/dev/null 2>&1 || answer 'cannot flock(1) is missing, which util-linux has'
umask 077
if ! { mkdir -p "$LOCK" && true >>"$LOCK/lock"; } 2>/dev/null; then
  if [ "$(id -u)" = 0 ]; then answer "cannot \`$LOCK\` cannot be written"; else answer 'not root'; fi
fi
exec 9>>"$LOCK/lock"
tries=0
# A holder that was killed a moment ago keeps the lock until sshd notices.
until flock -w 2 9; do
  tries=$((tries + 1))
  if ! holder 2>/dev/null && [ "$tries" -lt 3 ]; then continue; fi
  if [ "$run" = "$OWN" ] && [ "$tries" -lt 3 ]; then kill_holder; continue; fi
  print_holder
  exit 0
done
rm -f "$LOCK/holder"
last=
{ read -r last <"$LOCK/last"; } 2>/dev/null || :
if [ "$last" = "not $OWN" ] || { [ -n "$AGAIN" ] && [ "${last:-$OWN}" != "$OWN" ]; }; then answer lost; fi
read -r line </proc/self/stat
process=${line%% *}
start_of "$process"
read_uptime
printf '%s\n%s %s %s\n%s,"from":"%s"}\n' "$OWN" "$process" "$start" "$up" "$HEAD" "$from" >"$LOCK/holder.new"
printf '%s\n' "$OWN" >"$LOCK/last"
mv -f "$LOCK/holder.new" "$LOCK/holder"
trap 'run=; { read -r run <"$LOCK/holder"; } 2>/dev/null || :; [ "$run" != "$OWN" ] || rm -f "$LOCK/holder"' EXIT
exec 7>>"$LOCK/work"
if [ -z "$AGAIN" ] && ! flock -w "$AFTERMATH" 7; then
  at_work
  for name in TERM KILL; do
    for process in $left; do signal "$name" "$process" || :; done
    tries=0
    while [ -n "$left" ] && [ "$tries" -lt 20 ]; do
      sleep 0.1
      tries=$((tries + 1)) all=$left left=''
      for process in $all; do if signal 0 "$process"; then left="$left $process"; fi; done
    done
  done
  if ! flock -w 1 7; then
    at_work
    numbers=
    for process in $left; do numbers="$numbers ${process%/*}"; done
    answer "cannot an earlier run is still at work on it, as process$numbers"
  fi
fi
exec 7>&-
if [ -e "$LOCK/maintenance" ] && ! flock -n -s "$LOCK/maintenance" true; then echo taken during maintenance; else echo taken; fi
while byte=$(exec 9>&-; timeout "$SILENCE" head -c 1) && [ "$byte" = . ]; do :; done
