# shellcheck shell=sh disable=SC2164
# inputs: COUNT FILTER FOLDER PART SIZE
# Prints the name of the newest WAL file in FOLDER. Then passes COUNT parts of SIZE bytes, from the number PART on, through the
# command FILTER, and prints the result in Base64.
cd "$FOLDER"
wal=
for entry in *.wal; do if is_numbered "$entry"; then wal=$entry; fi; done
printf '%s\n' "$wal"
dd if="$wal" bs="$SIZE" skip="$PART" count="$COUNT" 2>/dev/null | $FILTER | base64 -w 0
