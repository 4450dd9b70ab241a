# shellcheck shell=sh
# inputs: ETCD_PID UNIT
# Continues all processes of the unit, and etcd even if it runs outside of the unit.
thaw_unit
thaw_process "$ETCD_PID"
systemctl kill --signal=CONT "$UNIT" 2>/dev/null || :
kill -CONT "$ETCD_PID"
