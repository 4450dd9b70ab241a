# shellcheck shell=sh
# inputs: CONFIG LIST
# Replaces the list of the hosts that were left out.
enter_config "$CONFIG"
require_own
printf %s "$LIST" >.left-out.new
sync .left-out.new
mv -T .left-out.new left-out
sync .
