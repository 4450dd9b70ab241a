# shellcheck shell=sh
# inputs: UNIT_FILE
# Keeps a stopped member down. `systemctl disable` is not enough: each restart of a unit with `Wants=etcd.service` starts etcd, too.
# A block is a drop-in that asserts its own absence, so it holds for any unit, and deleting the file lifts the block.
# systemd has to reload its units after `block_start` and `unblock_start`. Most callers have a step that does so anyway.

# The block while a member's data is moved. It outlasts a reboot.
SWAP_BLOCK=$UNIT_FILE.d/etcd-ha-swapping.conf
# The block after `etcd-ha stop`. A reboot empties /run.
STOP_BLOCK=/run${UNIT_FILE#/etc}.d/etcd-ha-stopped.conf

# block_start FILE: writes one of the two blocks, in one step.
block_start() {
  (umask 022; mkdir -p "${1%/*}" &&
    printf '# etcd-ha keeps this member stopped. Deleting this file allows a start.\n[Unit]\nAssertPathExists=!%s\n' "$1" >"$1.new") &&
    sync "$1.new" && mv -T "$1.new" "$1" && sync "${1%/*}" "${1%/*/*}"
}

is_start_blocked() { [ -e "$SWAP_BLOCK" ] || [ -e "$STOP_BLOCK" ]; }

# unblock_start: deletes both blocks.
unblock_start() {
  for block in "$SWAP_BLOCK" "$STOP_BLOCK"; do
    if [ ! -e "$block" ]; then continue; fi
    rm -f "$block"
    sync "${block%/*}"
    rmdir "${block%/*}" 2>/dev/null || :
  done
}
