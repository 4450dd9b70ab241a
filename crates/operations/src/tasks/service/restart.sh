# shellcheck shell=sh disable=SC2164
# inputs: IS_NEW_LEARNER LIMIT RENEW UNIT WANTS_SAMPLE
# Restarts the member, and waits a moment until it is ready, as most members are. `timeout` ends the wait, but not the start.

# An adopted member has no generation. After the rollback of a takeover, the generation has the other tool's drop-ins.
is_our_unit_active() { [ -L active ] && [ ! -d active/drop-ins ]; }

# Whether a restart needs no reload, no reset of failures or of a limit on starts, no thaw, and no stop of dependent units. One call
# of systemctl answers all that. Sets `main_pid` if so.
is_unit_ready_for_restart() {
  if ! is_our_unit_active; then return 1; fi
  # This file lists dependent units that an earlier step has stopped.
  if [ -e dependents ]; then return 1; fi
  reported_pid=
  property_names=MainPID,NeedDaemonReload,Result,NRestarts,StartLimitIntervalUSec,RequiredBy,RequisiteOf,BoundBy,ConsistsOf
  for property in $(systemctl show "$UNIT" -p "$property_names"); do
    case $property in
      MainPID=*) reported_pid=${property#*=};;
      NeedDaemonReload=no|Result=success|NRestarts=0|StartLimitIntervalUSec=0) ;;
      RequiredBy=|RequisiteOf=|BoundBy=|ConsistsOf=) ;;
      # Our own unit for time marks may stop with the member.
      *=*-ha-marks.service) ;;
      *) return 1;;
    esac
  done
  if find_frozen_group "$reported_pid"; then return 1; fi
  main_pid=$reported_pid
  [ -n "$main_pid" ]
}

if [ -n "$RENEW" ]; then renew_timer "$RENEW"; fi
if [ -d active/drop-ins ]; then stop_member; fi
unblock_start
main_pid=
if ! is_unit_ready_for_restart; then
  reload
  systemctl reset-failed "$UNIT" 2>/dev/null || :
  # Their timer starts the dependent units again if the gate takes long.
  stop_dependents
  thaw_unit
fi
drain "$main_pid"
hasten_stop 20 &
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
# The observation that follows shows whether this process keeps running.
if [ "$code" = 0 ] && [ -n "$WANTS_SAMPLE" ]; then systemctl show "$UNIT" -p MainPID,NRestarts; fi
