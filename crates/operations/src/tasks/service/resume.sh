# shellcheck shell=sh
# inputs: ETCD_PID UNIT
# Continues all processes of the unit, and etcd even if it runs outside of the unit.
thaw_member
systemctl kill --signal=CONT "$UNIT" 2>/dev/null || :
kill -CONT "$ETCD_PID"
