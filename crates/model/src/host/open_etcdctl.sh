# shellcheck shell=sh disable=SC2034,SC3065,SC3067
# open_etcdctl FOLDER: makes the etcdctl in it available as `$OPENED`, or exits unless root owns both. Another user who can change a
# folder above can replace the path at any time, but not the open folder. Callers add `6<&6`, since some shells close it otherwise.
OPENED=/proc/self/fd/6/etcdctl
open_etcdctl() {
  exec 6<"$1"
  if [ ! -e "$OPENED" ]; then echo "$1/etcdctl is not there" >&2; exit 1; fi
  if [ -O "${OPENED%/*}" ] && [ ! -k "${OPENED%/*}" ] && [ -O "$OPENED" ] || [ "$(id -u)" != 0 ]; then return; fi
  echo "$1/etcdctl or its folder belongs to another user than root" >&2
  exit 1
}
