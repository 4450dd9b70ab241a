# shellcheck shell=sh
# inputs: UNIT UNIT_FILE
# Steps on a member's unit for which pod/member.sh has a counterpart.

may_have_process() { [ "$(systemctl show "$UNIT" -p MainPID --value)" != 0 ]; }
is_inactive() { [ "$(systemctl is-active "$UNIT")" = inactive ]; }

# is_member_process PID
is_member_process() { grep -qsF "/$UNIT" "/proc/$1/cgroup"; }

# Runs just before the member is killed. A unit has its start blocked by then.
prevent_restart() { :; }

start_member() { systemctl start --no-block "$UNIT"; }

# The user may have lifted the block, and earlier releases set none.
block_start_for_swap() {
  if [ ! -e "$SWAP_BLOCK" ]; then block_start "$SWAP_BLOCK"; systemctl daemon-reload; fi
}

# Stops the member so that no reboot starts it.
disable_member() {
  if ! has_unit; then return 0; fi
  systemctl disable --quiet "$UNIT"
  stop_member
  # A removed member may exit with an error. `systemctl --failed` does not have to list it.
  systemctl reset-failed "$UNIT" 2>/dev/null || :
}

# Disables and stops the member, unless its unit comes from a package.
disable_own_member() {
  if [ -e "$UNIT_FILE" ]; then systemctl disable --quiet "$UNIT"; stop_member; fi
}

# stop_with_others LEADS: stops the member while all others stop. A leader would wait 7 s for a successor that is stopping, so it
# lets them go first. Without a quorum, no request can finish, so the member does not wait for its clients.
stop_with_others() {
  if [ -n "$1" ]; then sleep 0.4; fi
  stop_hastened 1
  systemctl reset-failed "$UNIT" 2>/dev/null || :
}
