# shellcheck shell=sh
# inputs: TIMER UNIT
# Kills the member, and starts it again. The timer starts it if this script is interrupted.
systemd-run --quiet --unit="$TIMER-crash" --description='starts etcd after a drill' --on-active=15 systemctl start "$UNIT"
# The writes before the crash show how long one usually takes.
sleep 2
note_dependents
thaw_unit
systemctl kill --signal=KILL "$UNIT"
# Without this, systemd would restart it at once.
stop_unit
sleep 5
systemctl reset-failed "$UNIT" 2>/dev/null || :
systemctl start "$UNIT"
systemctl stop "$TIMER-crash.timer" 2>/dev/null || :
sleep 1
