# shellcheck shell=sh
# Whether systemd has started UNIT since it was seen without a process, and nothing else listens on the ports of PORT_FILTER.
# The last `pid=` of a line is the kernel's, and any other line counts as a foreign listener.
only_new_process_listens() {
  case $(systemctl show "$UNIT" -p MainPID --value 2>/dev/null) in ''|0) return 1;; esac
  owners=$(ss -Hltnp "$PORT_FILTER" 2>/dev/null) || return 1
  for owner in $(printf '%s\n' "$owners" | sed '/./{s/.*pid=\([0-9]*\),fd=[0-9]*))[[:space:]]*$/\1/; s/.*[^0-9].*/other/;}'); do
    grep -qs "/$UNIT\$" "/proc/$owner/cgroup" || return 1
  done
}
