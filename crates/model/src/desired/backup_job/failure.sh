# shellcheck shell=sh
# provided: prints_kinds
# Passes the kind of a failure along with its message, so that it needs no space on a disk. `host/job_failure.rs` has the kinds.

# complain MESSAGE [KIND]: if `prints_kinds` is set, a line with the kind comes before the message.
complain() {
  if [ -n "${prints_kinds:-}" ]; then echo "failure-kind=${2:-other}" >&2; fi
  printf '%s\n' "$1" >&2
}

# fail MESSAGE [KIND]
fail() { complain "$@"; exit 1; }

# last_kind MESSAGES: the kind of the last line.
last_kind() { printf '%s\n' "$1" | tail -n 2 | sed -n '1s/^failure-kind=//p' | grep . || echo other; }

without_kinds() { printf '%s\n' "$1" | sed '/^failure-kind=/d'; }
