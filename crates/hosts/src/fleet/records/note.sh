# shellcheck shell=sh
# inputs: FILE FOLDER NOTE
# Appends a record to FILE in FOLDER. NOTE is a JSON object without the closing brace. The script adds the controller's address.
# Needs origin.sh and enter.sh.
umask 027
enter "$FOLDER" 750
# Another user may own the folder, and may have created a link in it.
if ! only_ours .; then chown root .; chmod go-w .; fi
if [ -L "$FILE" ]; then rm "$FILE"; fi
printf '%s,"from":"%s"}\n' "$NOTE" "$from" >>"$FILE"
