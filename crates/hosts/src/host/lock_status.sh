# shellcheck shell=sh
# inputs: LOCK
# Prints who holds the lock, or `free`. Needs lock_functions.sh and visible.sh. It takes a shared lock for a moment, for which a run that
# wants the lock waits.
require_visible "$LOCK/lock"
if [ ! -e "$LOCK/lock" ]; then echo free; exit 0; fi
exec 9<"$LOCK/lock"
tries=0
until flock -n -s 9; do
  if holder 2>/dev/null; then print_holder; exit 0; fi
  tries=$((tries + 1))
  if [ "$tries" -gt 40 ]; then echo unknown; exit 0; fi
  sleep 0.05
done
echo free
