# shellcheck shell=sh
# inputs: ACCOUNT DATA_FOLDERS PATHS
# Prints the owners, modes and times of PATHS, of all folders and links on the way to them, and the mounts there. It reads no file's
# content. PATHS and DATA_FOLDERS have one absolute path per line. ACCOUNT is the user whose access is tested, or empty.

entries=/$NEWLINE

# is_entry PATH: whether `report_way` has come across the path.
is_entry() {
  case $NEWLINE$entries in *"$NEWLINE$1$NEWLINE"*) return 0;; esac
  return 1
}

# report_way PATH: reports each folder, link and file that the kernel visits for a path, up to the first one that is missing.
report_way() {
  v input "$1"
  v way /
  reached='' rest=$1/ links=0
  while [ -n "$rest" ]; do
    name=${rest%%/*} rest=${rest#*/}
    case $name in
      '' | .) continue;;
      ..) reached=${reached%/*}; continue;;
      *"$NEWLINE"*) return 0;;
    esac
    entry=$reached/$name
    v way "$entry"
    if ! is_entry "$entry"; then entries=$entries$entry$NEWLINE; fi
    if [ -L "$entry" ] && [ "$links" -lt 40 ]; then
      rest=$(readlink "$entry")/$rest links=$((links + 1))
      case $rest in /*) reached=;; esac
    elif [ -e "$entry" ]; then
      reached=$entry
    else
      return 0
    fi
  done
}

# report_denied_access PATH...: reports what ACCOUNT may not read, write or execute.
report_denied_access() {
  # `as_user` drops supplementary groups, and would deny too much.
  if [ -z "$ACCOUNT" ] || ! id -u "$ACCOUNT" >/dev/null || [ "$(id -G "$ACCOUNT")" != "$(id -g "$ACCOUNT")" ]; then return 0; fi
  # shellcheck disable=SC2016
  as_user "$ACCOUNT" /bin/sh -c 'for path; do for right in r w x; do [ "-$right" "$path" ] || printf "denied %s %s\n" "$right" "$path"; done; done' sh "$@"
}

# Reports the mounts among the entries. systemd also knows the time of a mount that was made by hand.
report_mounts() {
  while read -r _ _ _ _ point options rest; do
    if ! is_entry "$point"; then continue; fi
    type_and_source=${rest#*- }
    since=$(systemctl show -p ActiveEnterTimestampMonotonic --value "$(systemd-escape -p --suffix=mount "$point")") || since=
    v mount "${since:-0} ${type_and_source%% *} $options $point"
  done </proc/self/mountinfo
}

# report_former_mounts FOLDER: reports systemd's last message about a mount at the folder, and at each one above it.
report_former_mounts() {
  folder=$1
  while [ -n "$folder" ]; do
    message=$(timeout 5 journalctl -q -n 1 -o short-unix "UNIT=$(systemd-escape -p --suffix=mount "$folder")") || message=
    if [ -n "$message" ]; then v mount-event "${message%% *} $folder"; fi
    folder=${folder%/*}
  done
}

set -f
usual_separators=$IFS IFS=$NEWLINE
for path in $PATHS; do report_way "$path"; done
for path in $DATA_FOLDERS; do report_former_mounts "$path" 2>/dev/null; done
# shellcheck disable=SC2086
set -- $entries
IFS=$usual_separators
# Missing files make it fail.
stat -c 'entry %f|%U:%G|%.9W|%.9Y|%.9Z|%n' "$@" 2>/dev/null || :
# It fails if the account may not even run a shell. No line then claims a denial.
report_denied_access "$@" 2>/dev/null || :
report_mounts 2>/dev/null
