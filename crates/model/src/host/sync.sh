# shellcheck shell=sh
# Makes `sync FILE...` sync only these files. Without a flag, that of uutils syncs all file systems, and waits for a hung mount.
SYNC_FLAG=
# Distributions install uutils as links to one program, so most hosts need not start a program for this.
# shellcheck disable=SC3013
if [ -L /bin/sync ] || [ /bin/sync -ef /bin/cat ] || [ -e /usr/local/bin/sync ]; then
  case $(command sync --version 2>/dev/null) in *uutils*) SYNC_FLAG=-d;; esac
fi
sync() { command sync ${1:+$SYNC_FLAG} "$@"; }
