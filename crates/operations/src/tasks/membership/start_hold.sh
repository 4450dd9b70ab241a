# shellcheck shell=sh
# inputs: HOLD HOLD_SCRIPT
# Starts the unit HOLD, which runs HOLD_SCRIPT to keep clients from a learner.
if ! systemctl is-active --quiet "$HOLD"; then
  (umask 077; printf '%s' "$HOLD_SCRIPT" >"/run/$HOLD.sh")
  systemd-run --quiet --collect --unit="$HOLD" --description='keeps clients from a learner of etcd' \
    --property="ExecStartPre=/bin/sh /run/$HOLD.sh close" --property="ExecStopPost=/bin/sh /run/$HOLD.sh open" \
    /bin/sh "/run/$HOLD.sh" wait || rm -f "/run/$HOLD.sh"
fi
