# shellcheck shell=sh disable=SC2034
# open_program PATH: makes the program available as `$OPENED`, or exits if root does not own it. Another user who can change a folder
# above the program can replace the path at any time, but not the open file. Callers add `6<&6`, since some shells close it otherwise.
OPENED=/proc/self/fd/6
open_program() {
  exec 6<"$1"
  # shellcheck disable=SC3067
  if [ ! -O "$OPENED" ] && [ "$(id -u)" = 0 ]; then echo "$1 belongs to another user than root" >&2; exit 1; fi
}
