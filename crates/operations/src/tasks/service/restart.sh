# shellcheck shell=sh disable=SC2164
# inputs: IS_NEW_LEARNER LIMIT RENEW STEADY UNIT
# Restarts the member, and waits a moment until it is ready, as most members are. `timeout` ends the wait, but not the start.
if [ -n "$RENEW" ]; then renew_timer "$RENEW"; fi
if [ -d active/drop-ins ]; then stop_member; fi
unblock_start
reload
systemctl reset-failed "$UNIT" 2>/dev/null || :
# Their timer starts the dependent units again if the gate takes long.
stop_dependents
drain
hasten_stop &
learner_watch=
if [ -n "$IS_NEW_LEARNER" ]; then
  restart_learner_if_stalled >/dev/null 2>&1 &
  learner_watch=$!
fi
code=0
timeout "$LIMIT" systemctl restart "$UNIT" 2>/dev/null || code=$?
# On a slow host, `systemctl` may not even have asked systemd by then. `drain` has set `pid`.
if [ "$code" = 124 ] && [ -z "$(systemctl show "$UNIT" -p Job --value)" ]; then
  case $(systemctl show "$UNIT" -p MainPID --value) in 0|"$pid") systemctl --no-block restart "$UNIT";; esac
fi
# The old process may take longer to end.
while [ "$code" = 124 ] && [ "$(systemctl show "$UNIT" -p ActiveState --value)" = deactivating ]; do sleep 0.2; done
# If a drained process ends just as the restart begins, systemd holds the start back as after a crash. A second restart does not wait.
if [ "$code" = 124 ] && [ "$(systemctl show "$UNIT" -p SubState --value)" = auto-restart ] && [ -n "$(systemctl show "$UNIT" -p Job --value)" ]; then
  systemctl --no-block restart "$UNIT"
fi
case $code in 0|1|124) ;; *) echo "systemctl restart ended with $code" >&2; exit 1;; esac
if [ -n "$learner_watch" ]; then
  # A failed start is reported at once.
  if [ "$code" = 1 ]; then kill "$learner_watch" 2>/dev/null || :; fi
  wait "$learner_watch" 2>/dev/null || :
fi
# The controller may not get to start them.
queue_dependents
# The facts that follow show whether the same process still runs after STEADY seconds.
if [ "$code" = 0 ] && [ -n "$STEADY" ]; then systemctl show "$UNIT" -p MainPID,NRestarts; sleep "$STEADY"; fi
