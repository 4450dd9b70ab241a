# shellcheck shell=sh disable=SC2086
# Prints a journal, one JSON object per line. The arguments select the part.
# A user who may read only a journal of their own would get no lines, and no error.
[ "$(id -u)" = 0 ] || journalctl -q --system -n 0 </dev/null >/dev/null || exit 1
# systemd before 236 lacks this option, and prints all fields.
fields=--output-fields=MESSAGE,PRIORITY,SYSLOG_IDENTIFIER,_COMM,_TRANSPORT
journalctl "$fields" --version >/dev/null 2>&1 || fields=
exec </dev/null journalctl -q -a --no-pager -o json $fields "$@"
