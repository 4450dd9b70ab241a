# shellcheck shell=sh
# inputs: DROP_IN SCRIPT
# Installs the check of the first start after a boot. The member serves, so it needs none before the next boot. Needs start_block.sh.
umask 022
mkdir -p "$BOOT_STATE" "${BOOT_SCRIPT%/*}" "${BOOT_DROP_IN%/*}"
: >"$BOOT_STATE/passed"

# store FILE TEXT: in one step, and durably.
store() { printf %s "$2" >"$1.new"; sync "$1.new"; mv -T "$1.new" "$1"; sync "${1%/*}" "${1%/*/*}"; }

# The script comes last, since its first line tells later runs that the check is complete.
if [ "$(cat "$BOOT_DROP_IN" 2>/dev/null)" != "$(printf %s "$DROP_IN")" ]; then
  store "$BOOT_DROP_IN" "$DROP_IN"
  systemctl daemon-reload
fi
store "$BOOT_SCRIPT" "$SCRIPT"
