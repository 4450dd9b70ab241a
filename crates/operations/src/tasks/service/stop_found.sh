# shellcheck shell=sh
# inputs: UNIT UNIT_FILE
# Stops a member that another tool has set up, so that no reboot and no other unit starts it.
block_start "$SWAP_BLOCK"
systemctl disable --quiet "$UNIT"
sync "${UNIT_FILE%/*}"
stop_member
systemctl reset-failed "$UNIT" 2>/dev/null || :
