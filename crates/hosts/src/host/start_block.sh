# shellcheck shell=sh disable=SC2034
# inputs: UNIT_FILE
# Keeps a stopped member down. `systemctl disable` is not enough: each restart of a unit with `Wants=etcd.service` starts etcd, too.
# A block is a drop-in that asserts its own absence, so it holds for any unit, and deleting the file lifts the block.
# systemd has to reload its units after `block_start` and `unblock_start`. Most callers have a step that does so anyway.

# The block while a member's data is moved. It outlasts a reboot.
SWAP_BLOCK=$UNIT_FILE.d/etcd-ha-swapping.conf
# The block after `etcd-ha stop`. A reboot empties /run.
STOP_BLOCK=/run${UNIT_FILE#/etc}.d/etcd-ha-stopped.conf
# The check of the first start after a boot, and the folder with its results.
BOOT_DROP_IN=$UNIT_FILE.d/etcd-ha-boot-check.conf
BOOT_SCRIPT=/etc/etcd-ha.d/${UNIT_FILE##*/}.boot-check
BOOT_STATE=/run/etcd-ha-${UNIT_FILE##*/}.boot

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

# skip_boot_check: lets the member start without that check until the next boot. A host without the check needs no mark.
skip_boot_check() { if [ -e "$BOOT_DROP_IN" ]; then mkdir -p "$BOOT_STATE"; : >"$BOOT_STATE/passed"; fi; }

# note_undone_cluster ID: a peer that still runs that restored cluster does not keep this member down. The working folder is the one
# with the generations.
note_undone_cluster() {
  if grep -qsxF "$1" undone-clusters; then return; fi
  echo "$1" >>undone-clusters
  if [ -e "$BOOT_STATE/proof" ]; then rm -f "$BOOT_STATE/proof"; fi
  sync undone-clusters .
}
