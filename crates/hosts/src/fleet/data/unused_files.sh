# shellcheck shell=sh disable=SC3013
# inputs: ACCOUNT DATA IS_DATA_UNUSED LIMIT OLD_DATA RESTORE_DATA TRASH WAL WANTS_SNAPSHOTS
# Prints `KIND TIME|HEAD|PATH` for each database, log and archive that nothing uses. Only a log has a head.
# Prints `cut-short` if there may be more.

exec 3>&1

# note_if_cut_short STATUS: `timeout` exits with 124 or more if it has ended a program, or could not start it.
note_if_cut_short() { if [ "$1" -ge 124 ]; then echo cut-short >&3; fi; }

# Prints `SIZE TIME PATH` for the files of the usual places, the nearest first. Other users may plant anything, so their files are left
# out. A former system's accounts do not exist any more, unlike the high IDs of users' containers.
# The time limit is for large trees, and for mounts that hang.
list_files() {
  set -- "$DATA" "${DATA%/*}"/*etcd* "$DATA"?* "${WAL%/*}" /root /tmp /var/tmp /var/backups /home /srv /opt
  for top_folder in /*; do
    case ${top_folder#/} in bin|boot|dev|etc|home|lib*|media|mnt|opt|proc|root|run|sbin|snap|srv|sys|tmp|usr|var) continue;; esac
    set -- "$@" "$top_folder"
  done
  set -- "$@" /var/lib /mnt /media
  if [ -n "$WANTS_SNAPSHOTS" ]; then set -- "$@" /dev/shm /etc /usr/local /var; fi
  member_user=$(id -u "$ACCOUNT" 2>/dev/null) || member_user=0
  timeout -s KILL "$LIMIT" stdbuf -oL find -H "$@" -maxdepth 7 \
    \( ! \( -uid 0 -o -uid "$member_user" -o -uid "${SUDO_UID:-0}" -o -nouser -uid -60000 \) -o -name "*$NEWLINE*" \
      -o -name "$TRASH" -o -path "$DATA/$OLD_DATA*" -o -path "$DATA/$RESTORE_DATA*" -o -path "${WAL%/*}/$RESTORE_DATA*" \
      -o -name docker -o -name containerd -o -name containers -o -name kubelet -o -name dpkg -o -path /var/log -o -name apt -o -name .git \) -prune \
    -o -type f -size +1 -printf '%s %Ts %p\n' 2>/dev/null || note_if_cut_short "$?"
}

# Keeps the lines of the files that are worth a look. Their paths end up in printed commands.
select_candidates() {
  path_pattern='/[A-Za-z0-9._+:@=/~#, -]*'
  if [ -n "$WANTS_SNAPSHOTS" ]; then
    grep -x "[0-9]* [0-9]* $path_pattern"
  else
    grep -x "[0-9]* [0-9]* $path_pattern/snap/db"
  fi
}

# is_used_by_other_unit DATABASE: whether a process has it open, or a unit or a pod names its data folder.
is_used_by_other_unit() {
  # In a container, the same file has another path.
  for descriptor in $(find /proc/[0-9]*/fd -maxdepth 1 -lname '*/snap/db' 2>/dev/null || :); do
    if [ "$descriptor" -ef "$1" ]; then return 0; fi
  done
  data_folder=${1%/member/snap/db}
  if [ "$data_folder" = "$1" ] || [ "$data_folder" = "$DATA" ]; then return 1; fi
  grep -rhsF -- "$data_folder" /etc/systemd/system /usr/lib/systemd/system /etc/default /etc/kubernetes/manifests /etc/etcd/etcd.* |
    sed "s/[=[:space:]:\"']/\\n/g" | grep -qxF -e "$data_folder" -e "$data_folder/"
}

# Whether the input has the magic number of etcd's database.
is_database() { [ "$(od -A n -t x1 -j 16 -N 4 2>/dev/null)" = ' ed da 0c ed' ]; }

# has_database FILE: whether it is an archive with a database. All archives share one time limit. One that is too large for its
# share is left to the controller.
has_database() {
  case $1 in *.tar|*.tar.*|*.tgz|*.gz) ;; *) return 1;; esac
  archive_deadline=${archive_deadline:-$(($(date +%s) + 2))}
  if [ "$(date +%s)" -gt "$archive_deadline" ]; then note_if_cut_short 124; return 1; fi
  case $1 in
    *.tar|*.tar.*|*.tgz) { timeout -s KILL 1 tar -tf "$1" 2>/dev/null || [ "$?" != 137 ] || echo unread.db; } | grep -q '[/.]db$';;
    *) gzip -dc "$1" 2>/dev/null | is_database;;
  esac
}

# report_log FILE TIME
report_log() {
  if [ "${1%/*}" -ef "$WAL" ] || is_used_by_other_unit "${1%/*/*}/snap/db"; then return 0; fi
  v log "$2|$(wal_head 64 "$1" 2>/dev/null | base64 -w 0)|${1%/*}"
}

# report_database FILE TIME
report_database() {
  if [ "$1" -ef "$DATA/member/snap/db" ]; then
    if [ -z "$IS_DATA_UNUSED" ]; then return 0; fi
  elif is_used_by_other_unit "$1"; then
    return 0
  fi
  v database "$2||$1"
}

list_files | select_candidates | sort -u | sort -k 2,2nr | while read -r size time path; do
  # A database consists of pages, and a snapshot ends with a checksum of 32 bytes.
  if [ "${path##*.}" = wal ] && is_numbered "$path"; then
    report_log "$path" "$time"
  elif [ "$size" -ge 16384 ] && [ $((size % 4096 & ~32)) = 0 ] && is_database <"$path"; then
    report_database "$path" "$time"
  elif has_database "$path"; then
    v archive "$time||$path"
  fi
done 2>/dev/null
