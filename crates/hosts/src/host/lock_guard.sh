# shellcheck shell=sh
# inputs: LOCK LOST LOST_STATUS RUN WORKS
# The beginning of each script of a run that holds the lock. It fails if the run has lost the lock.
#
# With WORKS, it keeps a file open as descriptor 8, which its programs inherit, and holds a shared lock on it: the next run waits
# for the end of such scripts.
etcd_ha_has_lock() {
  holder=
  { read -r holder <"$LOCK/holder"; } 2>/dev/null || :
  if [ "$holder" != "$RUN" ]; then echo "$LOST" >&2; exit "$LOST_STATUS"; fi
}
etcd_ha_has_lock
if [ -n "$WORKS" ]; then
  exec 8>>"$LOCK/work"
  flock -s 8
  # Another run may have taken the lock in the meantime. If not, it waits for the file from now on.
  etcd_ha_has_lock
fi
