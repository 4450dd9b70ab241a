# shellcheck shell=sh
# inputs: HAS_DIALOGUE INPUT MARKER ON_TERMINAL STAYS
# provided: SCRIPT THEN etcd_ha_exit etcd_ha_reader
# The root shell of a host. It runs SCRIPT in a subshell, and puts lines with MARKER around the output, to separate it from that of
# login profiles, sudo and doas. If the script succeeds, the script THEN follows. With STAYS, the shell then waits for the next
# request: a line with `etcd-ha-request` and a length, and so many bytes that assign these parameters again.
#
# INPUT is the length of the input in bytes, `held` or `stream`. ON_TERMINAL, HAS_DIALOGUE and STAYS are `yes` or empty.

# The PATH of a non-interactive login may lack the sbin folders, where useradd is. Its empty and relative entries are dropped: scripts
# work in folders of other users, and `find -execdir` refuses such a PATH.
etcd_ha_folders=$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin: etcd_ha_path=
while [ -n "$etcd_ha_folders" ]; do
  case $etcd_ha_folders in /*) etcd_ha_path=$etcd_ha_path:${etcd_ha_folders%%:*};; esac
  etcd_ha_folders=${etcd_ha_folders#*:}
done
PATH=${etcd_ha_path#:}; LC_ALL=C; export LC_ALL PATH; umask 022

# Only for a subshell.
etcd_ha_script() {
  set -eu
  # Without traps, the loss of the controller would kill the shell by a signal before it runs its EXIT trap. A closed terminal can
  # raise SIGHUP twice: it is ignored there, so that the EXIT trap completes. The end of the input still ends the script.
  if [ -n "$ON_TERMINAL" ]; then trap '' HUP; else trap 'exit 1' HUP; fi
  trap 'exit 1' INT TERM PIPE
  # bash 5.2 adds a message of its own if a command fails within `eval` and a function.
  eval "etcd_ha_body() { :
$SCRIPT
}"
  etcd_ha_body
}

# The input of the session has no end, since the controller keeps sending empty lines against sshd's ChannelTimeout.
etcd_ha_run() {
  case $INPUT in
    0) exec </dev/null; etcd_ha_script;;
    held) if [ -n "$ON_TERMINAL" ]; then while [ "$(head -c 1)" = . ]; do printf .; done | (etcd_ha_script); else etcd_ha_script; fi;;
    stream) { (exec <&3 3<&- 2>/dev/null; etcd_ha_chunks) & } 3<&0 | (etcd_ha_script);;
    *) head -c "$INPUT" | (etcd_ha_script);;
  esac
}

# The input of a stream comes in chunks, each after a line with its length. The length 0 ends it.
etcd_ha_chunks() {
  while read -r etcd_ha_length && [ "$etcd_ha_length" != 0 ]; do
    if [ -n "$etcd_ha_length" ]; then head -c "$etcd_ha_length" || break; fi
  done
  exec cat >/dev/null
}

etcd_ha_serve() {
  while printf '%s\n' "$MARKER"; do
    case $INPUT in
      stream) (etcd_ha_run); exit;;
      held) (etcd_ha_run) 2>/dev/null; echo; exit;;
    esac
    if [ -n "$STAYS$HAS_DIALOGUE" ]; then
      # Without `exec`, the shell would keep a copy of the pipe, and wait for the script's background jobs.
      { etcd_ha_errors=$(exec 2>&1 >&3 3>&-; etcd_ha_run); etcd_ha_status=$?; } 3>&1
    else
      (etcd_ha_run); etcd_ha_status=$? etcd_ha_errors=''
    fi
    if [ "$etcd_ha_status" = 0 ] && [ -n "$THEN" ]; then
      printf '\n%s-then\n' "$MARKER"
      (SCRIPT=$THEN; etcd_ha_script; printf '\n%s-then\n' "$MARKER") </dev/null 2>/dev/null
    fi
    printf '\n%s %s\n%s\n%s-end\n' "$MARKER" "$etcd_ha_status" "$etcd_ha_errors" "$MARKER"
    if [ -z "$STAYS" ]; then exit "$etcd_ha_status"; fi
    # Input that a script has left is no request. A request that is cut short does not reach its last assignment.
    while read -r etcd_ha_word etcd_ha_length && [ -z "$etcd_ha_word" ]; do :; done
    [ "$etcd_ha_word" = etcd-ha-request ] || exit 0
    COMPLETE=
    eval "$(head -c "$etcd_ha_length")"
    [ "$COMPLETE" = yes ] || exit 1
  done
}

if [ -z "$ON_TERMINAL" ]; then etcd_ha_serve; exit; fi
# Scripts get pipes in the place of the terminal that sudo needs. On a terminal, bash's `read` takes more than a line, gzip refuses to
# write, and other programs add colours, columns or a pager.
{
  eval "$({ { exec cat <&5 3>&- 4>&- 2>/dev/null & echo "etcd_ha_reader=$!" >&4; } 5<&0 |
    { (exec 2>&1 3>&- 4>&-; etcd_ha_serve); echo "etcd_ha_exit=$?" >&4; } | cat >&3; } 4>&1)"
} 3>&1
# sudo may wait until no process has its terminal open.
kill "${etcd_ha_reader:-}" 2>/dev/null
exit "${etcd_ha_exit:-1}"
