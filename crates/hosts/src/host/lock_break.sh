# shellcheck shell=sh
# inputs: LOCK RUN
# Takes the lock away from RUN. Needs lock_functions.sh.
if ! holder 2>/dev/null || [ "$run" != "$RUN" ]; then echo gone; exit 0; fi
kill_holder
exec 9>>"$LOCK/lock"
# Another run may have taken it by now.
if flock -w 5 9; then
  echo "not $run" >"$LOCK/last"
  rm -f "$LOCK/holder"
fi
echo 'taken away'
