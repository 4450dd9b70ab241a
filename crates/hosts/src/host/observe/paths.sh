# shellcheck shell=sh
# inputs: ACCOUNT ADOPTED BIN CONFIG DATA INSTALL UNIT_FILE WAL
# Facts about the owners, the modes and the free space of the member's paths.

# report_unusable_files ENTRY...: reports the files that are missing, or closed to `etcd_user`. An entry is the needed access, `r` or
# `w`, followed by an absolute path.
# shellcheck disable=SC2016
report_unusable_files() {
  for setting_entry; do
    access=${setting_entry%%/*}
    setting_file=${setting_entry#?}
    tested_path=$setting_file
    # etcd creates a file that it writes, so the folder decides.
    if [ "$access" = w ] && [ ! -e "$setting_file" ]; then tested_path=${setting_file%/*}/; fi
    if [ ! -e "$tested_path" ]; then
      v missing-file "$setting_file"
    elif has_single_group "$etcd_user" &&
      ! as_user "$etcd_user" sh -c '[ "-$1" "$2" ]' sh "$access" "$tested_path" 2>/dev/null; then
      v closed-file "$setting_file"
    fi
  done
}

# has_single_group USER: whether the user has no supplementary groups. Only then does `as_user` have all rights of that user.
has_single_group() { [ "$(id -G "$1")" = "$(id -g "$1")" ]; }

# Reports the free space for each folder of the member, and whether the folder is read-only. For a missing folder, the nearest
# existing one above it counts.
report_free_space() {
  for member_folder in "$INSTALL" "$CONFIG" "$DATA" "$BIN" "${WAL%/*}"; do
    existing_folder=$member_folder
    while [ ! -d "$existing_folder" ]; do
      existing_folder=${existing_folder%/*}
      existing_folder=${existing_folder:-/}
    done
    if [ ! -w "$existing_folder" ]; then v read-only "$member_folder"; fi
    v space-of "$member_folder"
    set -- "$@" "$existing_folder"
  done
  print_section space df --output=avail,iavail,itotal,fstype,target -k "$@"
}

# read_stats PATH...: sets `stat_lines` to one fact for each existing path. Names with a line break are left out, since they could
# forge a fact: before the first deploy, the folders may belong to etcd's user.
read_stats() {
  case $* in
    *"$NEWLINE"*)
      for stat_path; do
        shift
        case $stat_path in *"$NEWLINE"*) continue;; esac
        set -- "$@" "$stat_path"
      done;;
  esac
  stat_lines=$(exec stat -c 'stat %n|%F|%a|%U|%G|%s|%Y|%N' "$@" 2>/dev/null) || :
}

# Reports type, mode, owner, size and time of the member's files, and of the folders above them. Sets `stat_lines`.
report_file_stats() {
  set -- "$UNIT_FILE" "$INSTALL" "$INSTALL/releases" "$CONFIG" "$CONFIG/generations" "$DATA" "${WAL%/*}" \
    "$BIN/etcd" "$BIN/etcdctl" "$BIN/etcdutl" \
    "$INSTALL"/releases/*/etcd "$INSTALL"/releases/*/etcdctl "$INSTALL"/releases/*/etcdutl \
    "$CONFIG/active" "$CONFIG/fallback" "$CONFIG/newer" "$CONFIG/previous" \
    "$CONFIG"/generations/*/* "$CONFIG"/generations/*/ssl/*
  for ancestor in "$INSTALL" "$CONFIG" ${ADOPTED:+"$DATA" "${WAL%/*}"}; do
    while ancestor=${ancestor%/*} && [ -n "$ancestor" ]; do set -- "$@" "$ancestor"; done
  done
  read_stats "$@"
  printf '%s\n' "$stat_lines"
}

# is_plain_folder PATH: whether `stat_lines` shows a folder that only root can change, and that all users can pass.
is_plain_folder() {
  case $NEWLINE$stat_lines in *"${NEWLINE}stat $1|directory|7"[15][15]"|root|"*) return 0;; esac
  return 1
}

# is_plain_path PATH: whether `is_plain_folder` holds for the path and for each folder above it.
is_plain_path() {
  unchecked_path=$1
  while [ -n "$unchecked_path" ]; do
    if ! is_plain_folder "$unchecked_path"; then return 1; fi
    unchecked_path=${unchecked_path%/*}
  done
}

# report_exposed_ancestor KEY FOLDER: reports the first folder on the way to FOLDER that another user than root can change.
report_exposed_ancestor() {
  walked_path=${2%/*}
  # A link leads through other folders than those of its own path.
  if [ -L "$2" ]; then walked_path=$2; fi
  # The usual cases need no process.
  if [ "$walked_path" = /etc ] || [ "$walked_path" = /opt ] || is_plain_path "$walked_path"; then return 0; fi
  exposed_path=$(exposed_part "$walked_path")
  if [ -n "$exposed_path" ]; then v "$1" "$exposed_path"; fi
}

# Reports the folders above the data of an adopted member that etcd's account could not pass after the takeover.
report_closed_ancestors() {
  if [ -z "$ADOPTED" ]; then return 0; fi
  for data_ancestor in "$DATA" "${WAL%/*}"; do
    while data_ancestor=${data_ancestor%/*} && [ -n "$data_ancestor" ]; do
      case $data_ancestor/ in "$DATA"/*) continue;; esac
      if is_closed_folder "$data_ancestor"; then v closed "$data_ancestor"; fi
    done
  done
}

# Reports the folders of the releases and the generations that ACCOUNT may not pass. An access control list may admit the account.
# shellcheck disable=SC2016
report_closed_own_folders() {
  for own_folder in "$INSTALL" "$INSTALL/releases" "$CONFIG" "$CONFIG/generations"; do
    if [ -d "$own_folder" ] && is_closed_folder "$own_folder" && has_single_group "$ACCOUNT" 2>/dev/null &&
      ! as_user "$ACCOUNT" sh -c '[ -x "$1" ]' sh "$own_folder" 2>/dev/null; then
      v closed-own "$own_folder"
    fi
  done
}

# is_closed_folder PATH: whether the folder exists, and ACCOUNT may not pass it.
is_closed_folder() {
  if is_plain_folder "$1"; then return 1; fi
  case $(stat -L -c '%A %U %G' "$1" 2>/dev/null) in
    # It is missing, or open to all users.
    ''|?????????[xt]*) return 1;;
    # It belongs to the account, or is open to the account's group.
    *" $ACCOUNT "*|??????[xs]*" $ACCOUNT") return 1;;
  esac
  return 0
}
