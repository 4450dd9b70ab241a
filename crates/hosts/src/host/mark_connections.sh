# shellcheck shell=sh
# mark_connections FILE: notes durably that the member's client connections have to be closed. Call it before access is taken away.
# It empties an existing mark, since a restart after an earlier change says nothing about this change.
mark_connections() {
  if [ ! -d "${1%/*}" ]; then mkdir -m 755 "${1%/*}"; sync "${1%/*/*}"; fi
  (umask 022; : >"$1")
  sync "$1" "${1%/*}"
}
