# shellcheck shell=sh
# inputs: CONNECTION_MARK FILTER PROCESS
# Closes the connections that FILTER selects. If any stays open, this writes PROCESS into the mark, and exits with 0.

# Prints the addresses and the kernel's ID of each connection. The ID tells a new connection from an old one with the same ports.
list_connections() {
  sockets=$(ss -Htne state established state close-wait "( $FILTER )") || return 1
  printf '%s\n' "$sockets" | while read -r _ _ _ own_end other_end details; do
    socket_id=${details##*sk:}
    if [ -n "$own_end" ]; then echo "$own_end $other_end ${socket_id%% *}"; fi
  done | sort -u
}

# `ss -K` exits with 0 even if the kernel cannot close sockets, so only a second look shows whether it has worked.
close_connections() {
  connections_before=$(list_connections) || return 1
  if [ -z "$connections_before" ]; then return 0; fi
  ss -Ktn state established state close-wait "( $FILTER )" >/dev/null || :
  connections_after=$(list_connections) || return 1
  [ -z "$(printf '%s\n%s\n' "$connections_before" "$connections_after" | sort | uniq -d)" ]
}

if ! close_connections; then
  printf '%s\n' "$PROCESS" >"$CONNECTION_MARK"
  sync "$CONNECTION_MARK"
  exit 0
fi
