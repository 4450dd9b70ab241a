# shellcheck shell=sh
# inputs: SIZE_LIMIT
# Writes to the history of runs. Needs enter.sh.

# print_shortened FILE: prints the newest third of the limit. Before that, it prints up to half of the limit from the older records
# of real changes.
print_shortened() {
  newest_lines=$(($(tail -c $((SIZE_LIMIT / 3)) "$1" | wc -l) - 1))
  # `sed` drops the line that `tail` has cut, or else the empty one.
  { echo; head -n "-$newest_lines" "$1" | grep -aEv '"command":"(auto-maintain|backup|exec|etcdctl)'; } | tail -c $((SIZE_LIMIT / 2)) | sed 1d
  tail -n "$newest_lines" "$1"
}

# append_to_log FOLDER FILE LINES: changes the working folder and the umask.
append_to_log() {
  umask 027
  enter "$1" 750
  # Another user may own the folder, and may have created a link in it.
  if ! only_ours .; then chown root .; chmod go-w .; fi
  if [ -L "$2" ]; then rm "$2"; fi
  # Commands such as `exec` do not hold the run's lock.
  {
    flock -w 5 7
    printf %s "$3" >>"$2"
    if [ "$(stat -c %s "$2")" -gt "$SIZE_LIMIT" ]; then
      rm -f "$2.new"
      print_shortened "$2" >"$2.new"
      sync "$2.new"
      mv -T "$2.new" "$2"
    fi
  } 7<.
}
