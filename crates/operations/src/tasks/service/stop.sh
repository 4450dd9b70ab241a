# shellcheck shell=sh
# inputs: BLOCKS TIMER
# Stops the member, and waits until it has ended. With BLOCKS, no other unit can start it again.
note_dependents
# The rollback timer must not start the member. An unconfirmed change stays unconfirmed.
systemctl stop "$TIMER.timer" 2>/dev/null || :
if [ -n "$BLOCKS" ]; then block_start "$STOP_BLOCK"; fi
if is_start_blocked; then systemctl daemon-reload; fi
stop_member
