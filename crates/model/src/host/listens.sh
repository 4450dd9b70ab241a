# shellcheck shell=sh
# listens PORT: whether a process listens on the TCP port. The kernel's tables have it in hex digits, and 0A for LISTEN. They take
# longer to read than ss, since the kernel looks for connections, too.
listens() {
  if sockets=$(exec 2>/dev/null; exec ss -Hltn "sport = :$1"); then [ -n "$sockets" ]; return; fi
  grep -qs "$(printf ':%04X [0-9A-F]*:[0-9A-F]* 0A ' "$1")" /proc/net/tcp /proc/net/tcp6
}
