# shellcheck shell=sh
# inputs: DATA DELETES_KEYS HAS_OUR_UNIT OLD REST_OF SUCCESSORS WAL
# Stops a removed member, and moves its data aside, within its folder: that may be the top of a disk.
if [ -n "$SUCCESSORS" ]; then
  retire removal 'the removal of the member'
else
  # A full disk must not prevent the removal.
  block_start "$SWAP_BLOCK" || :
fi
if [ -n "$REST_OF" ]; then
  # There was only the rest of its data. etcd may have started since then, and have data of its own.
  reload
  stop_member
  for file in "$REST_OF"/*.wal; do
    if [ -e "$file" ]; then
      echo "etcd has started in the meantime, and has data again" >&2
      unblock_start; unretire; reload
      start_member
      exit 1
    fi
  done
else
  disable_member
fi
# Only our copies. A link would lead to the files of another tool.
if [ -n "$DELETES_KEYS" ] && only_ours . && [ -d generations ]; then
  find generations -type f -path '*/ssl/*-key.pem' -exec rm -f {} +
fi
# An old copy of the inventory still names this host, and must not lead to a second cluster.
if [ -n "$SUCCESSORS" ] && only_ours .; then printf %s "$SUCCESSORS" >successors; rm -f left-out; sync successors; fi
now=$(date -u +%Y%m%dT%H%M%SZ)
# The write-ahead log first: without it, etcd does not start.
if [ -n "$WAL" ] && [ -d "$WAL" ]; then enter "$WAL"; if [ -e wal ]; then mv -T wal "$OLD$now"; sync .; fi; fi
if [ -d "$DATA" ]; then enter "$DATA"; if [ -e member ]; then mv -T member "$OLD$now"; sync .; fi; fi
# Our unit refuses to start without data. Another one would found an empty cluster, so it stays blocked until the new member starts.
if [ -e "$RETIRED" ] || [ -n "$HAS_OUR_UNIT" ]; then unblock_start; fi
