# shellcheck shell=sh
# inputs: COPIES FILE FOLDER NOTE SIZE_LIMIT
# Appends a record, or the lines COPIES, to FILE in FOLDER. NOTE is a JSON object without the closing brace. The script adds the
# controller's address. Needs origin.sh and enter.sh.
umask 027
enter "$FOLDER" 750
# Another user may own the folder, and may have created a link in it.
if ! only_ours .; then chown root .; chmod go-w .; fi
if [ -L "$FILE" ]; then rm "$FILE"; fi

# Prints the newest third of the limit. Before that, it prints up to half of the limit from the older records of real changes.
print_shortened() {
  newest_lines=$(($(tail -c $((SIZE_LIMIT / 3)) "$FILE" | wc -l) - 1))
  # `sed` drops the line that `tail` has cut, or else the empty one.
  { echo; head -n "-$newest_lines" "$FILE" | grep -aEv '"command":"(backup|exec|etcdctl)'; } | tail -c $((SIZE_LIMIT / 2)) | sed 1d
  tail -n "$newest_lines" "$FILE"
}

# Commands such as `exec` do not hold the run's lock.
{
  flock -w 5 7
  if [ -n "$NOTE" ]; then printf '%s,"from":"%s"}\n' "$NOTE" "$from" >>"$FILE"; fi
  printf %s "$COPIES" >>"$FILE"
  if [ "$(stat -c %s "$FILE")" -gt "$SIZE_LIMIT" ]; then
    rm -f "$FILE.new"
    print_shortened >"$FILE.new"
    sync "$FILE.new"
    mv -T "$FILE.new" "$FILE"
  fi
} 7<.
