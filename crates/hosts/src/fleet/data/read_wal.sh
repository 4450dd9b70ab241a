# shellcheck shell=sh disable=SC2164
# inputs: FOLDER PART SIZE
# Prints the name of the newest WAL file in FOLDER, and its part number PART of SIZE bytes in Base64.
cd "$FOLDER"
wal=
for entry in *.wal; do if is_numbered "$entry"; then wal=$entry; fi; done
printf '%s\n' "$wal"
dd if="$wal" bs="$SIZE" skip="$PART" count=1 2>/dev/null | base64 -w 0
