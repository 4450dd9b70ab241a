# shellcheck shell=sh
# inputs: NAME
# Starts the backup job, and does not wait for it.
if [ "$(systemctl show -p ActiveState --value "$NAME.service")" = activating ]; then
  # The round that is under way may have read the earlier revocation list, so another one follows it.
  systemd-run --quiet --no-block --collect -p After="$NAME.service" "$(command -v systemctl)" start --no-block "$NAME.service"
else
  # systemd refuses the sixth start within ten seconds, unless its count is reset. A unit that is not loaded has no count.
  systemctl reset-failed "$NAME.service" 2>/dev/null || :
  systemctl start --no-block "$NAME.service"
fi
