# shellcheck shell=sh disable=SC2164
# inputs: RUN_ROLLBACK TIMER
# Rolls back the last change now. systemd does it, so that it is completed even if this connection breaks.
stop_timer
if [ -e rollback.sh ]; then
  if is_start_blocked; then unblock_start; reload; fi
  systemctl reset-failed "$TIMER-now.service" 2>/dev/null || :
  systemd-run --quiet --wait --unit="$TIMER-now" --property=Type=oneshot /bin/sh -c "$RUN_ROLLBACK now"
fi
