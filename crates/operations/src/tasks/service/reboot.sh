# shellcheck shell=sh
# inputs: UNIT
# Reboots the host, also if this connection ends meanwhile. The member stops first, since systemd would wait longer for it.
trap '' HUP
stop_dependents
drain
stop_member
if ! systemctl reboot >/dev/null; then
  unblock_start
  systemctl start --no-block "$UNIT"
  exit 1
fi
