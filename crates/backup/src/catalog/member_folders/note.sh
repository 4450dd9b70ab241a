# shellcheck shell=sh
# inputs: FOLDER_LIST
# Adds the folders with backups to FOLDER_LIST. None is dropped: a share may just not be mounted now.
noted_folders=$({ cat "$FOLDER_LIST" 2>/dev/null || :; known_folders | with_backups; } | sort -u)
if [ -n "$noted_folders" ]; then
  if [ ! -d "${FOLDER_LIST%/*}" ]; then mkdir -m 755 "${FOLDER_LIST%/*}"; fi
  (umask 022; printf '%s\n' "$noted_folders" >"$FOLDER_LIST.new")
  sync "$FOLDER_LIST.new"
  mv -T "$FOLDER_LIST.new" "$FOLDER_LIST"
  sync "${FOLDER_LIST%/*}"
fi
