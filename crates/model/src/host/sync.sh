# shellcheck shell=sh
# Makes `sync FILE...` sync only these files. Without a flag, that of uutils syncs all file systems, and waits for a hung mount.
case $(command sync --version 2>/dev/null) in *uutils*) SYNC_FLAG=-d;; *) SYNC_FLAG=;; esac
sync() { command sync ${1:+$SYNC_FLAG} "$@"; }
