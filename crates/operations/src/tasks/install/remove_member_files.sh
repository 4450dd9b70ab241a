# shellcheck shell=sh disable=SC2164
# inputs: DATA FILES FOLDERS KEEPS_DATA SPEC_FILE TIMER TRASH UNIT UNITS UNIT_FILE
# Stops the member permanently, and deletes its files. UNITS, DATA, FILES and FOLDERS have one path per line. A folder comes after
# the folders in it.
# `enter` may refuse a folder, and nothing must be gone by then.
printf '%s\n' "$DATA" "$FILES" | while IFS= read -r path; do if [ -n "$path" ] && [ -d "${path%/*}" ]; then enter "${path%/*}"; fi; done
systemctl stop "$TIMER.timer" "$TIMER.service" 2>/dev/null || :
if [ -n "$UNITS" ]; then
  # A full disk must not prevent the removal.
  block_start "$SWAP_BLOCK" || :
  # `sync` first, so that a reboot never starts an incomplete member.
  if [ -e "$UNIT_FILE" ]; then systemctl disable --quiet "$UNIT"; sync "${UNIT_FILE%/*}"; stop_unit; fi
  printf '%s\n' "$UNITS" | while IFS= read -r path; do rm -f "$path"; done
  sync "${UNIT_FILE%/*}"
  systemctl daemon-reload
  systemctl reset-failed "$UNIT" 2>/dev/null || :
  # The unit of a package is there again, and would start with the data.
  if [ -n "$KEEPS_DATA" ] && [ ! -e "$RETIRED" ] && [ "$(systemctl show "$UNIT" -p LoadState --value)" = loaded ]; then retire destroy 'etcd-ha destroy'; fi
elif [ -n "$DATA" ] && [ "$(systemctl is-active "$UNIT")" != inactive ]; then
  # A member may run although its unit file is gone.
  stop_unit
fi
cd /
printf '%s\n' "$DATA" | while IFS= read -r path; do
  if [ -z "$path" ]; then continue; fi
  cd /
  enter "${path%/*}"
  # Renamed first, so that incomplete data is never used.
  if [ "${path##*/}" != "$TRASH" ] && [ -e "${path##*/}" ]; then rm -rf "$TRASH"; mv -T "${path##*/}" "$TRASH"; sync .; fi
  rm -rf "$TRASH"
  sync .
done
unblock_start
printf '%s\n' "$FILES" | while IFS= read -r path; do
  if [ -n "$path" ] && [ -d "${path%/*}" ]; then enter "${path%/*}"; rm -rf "./${path##*/}"; fi
done
printf '%s\n' "$FOLDERS" | while IFS= read -r path; do if [ -n "$path" ]; then rmdir "$path" 2>/dev/null || :; fi; done
case $FILES in *"$SPEC_FILE"*) rmdir "${SPEC_FILE%/*}" 2>/dev/null || :;; esac
case $FILES in *"$BOOT_DROP_IN"*) rm -rf "$BOOT_STATE";; esac
case $FILES in *"$RETIRED"*|*"$BOOT_DROP_IN"*) rmdir "$UNIT_FILE.d" 2>/dev/null || :; systemctl daemon-reload;; esac
