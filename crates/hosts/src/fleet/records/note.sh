# shellcheck shell=sh
# inputs: COPIES FILE FOLDER NOTE
# Appends a record, or the lines COPIES, to FILE in FOLDER. NOTE is a JSON object without the closing brace. The script adds the
# controller's address. Needs origin.sh, enter.sh and append_to_log.sh.
own_line=
if [ -n "$NOTE" ]; then own_line="$NOTE,\"from\":\"$from\"}
"; fi
append_to_log "$FOLDER" "$FILE" "$own_line$COPIES"
