# shellcheck shell=sh disable=SC2164
# inputs: ENDPOINT RENEW SKIPS_BOOT_CHECK STOP UNIT
# Starts the unit from any state, without waiting.
if [ -n "$RENEW" ]; then renew_timer "$RENEW"; fi
unblock_start
if [ -n "$SKIPS_BOOT_CHECK" ]; then skip_boot_check; fi
# Before its takeover, a unit stays as it is.
if [ -L active ] && [ "$(systemctl is-enabled "$UNIT" 2>/dev/null)" != enabled ]; then
  systemctl enable --quiet "$UNIT"
else
  reload
fi
if [ "$(systemctl is-active "$UNIT")" != active ]; then
  # A member that serves by now stays, even if systemd has not noticed yet.
  if [ -n "$STOP" ] && ! { listens "${ENDPOINT##*:}" && healthy 2; }; then stop_member; fi
  systemctl reset-failed "$UNIT" 2>/dev/null || :
  systemctl start --no-block "$UNIT"
fi
