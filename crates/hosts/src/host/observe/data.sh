# shellcheck shell=sh disable=SC2016
# inputs: ACCOUNT CONFIG DATA OLD_DATA RESTORE_DATA TRASH WAL
# Facts about the member's data, and about restores.

# Reports whether the data folder has anything but what etcd-ha has put aside, and what belongs to the disk, such as `lost+found`.
report_data_presence() {
  if [ ! -d "$DATA" ]; then return 0; fi
  for data_entry in "$DATA"/* "$DATA"/.[!.]*; do
    case ${data_entry##*/} in "$TRASH"|"$OLD_DATA"*|"$RESTORE_DATA"*) continue;; esac
    if of_disk "${data_entry##*/}"; then continue; fi
    if [ -e "$data_entry" ]; then v data present; break; fi
  done
}

# has_restore_folders NAME: whether a restore's folder exists beside the data, and also beside a separate WAL.
has_restore_folders() {
  if [ ! -d "$DATA/$1" ]; then return 1; fi
  [ "$WAL" = "$DATA/member/wal" ] || [ -d "${WAL%/*}/$1" ]
}

# report_restore KEY FOLDER: reports the restore that is recorded in FOLDER as JSON: its stage, and what an undo would return to.
report_restore() {
  read -r restore_name <"$2/folder" || restore_name=none
  has_data=false has_old=false has_failed=false has_low_index=false was_opened=false old_release='' old_environment=''
  if [ -e "$2/failed" ]; then has_failed=true; fi
  if [ -e "$2/low-index" ]; then has_low_index=true; fi
  if [ -e "$2/opened" ]; then was_opened=true; fi
  if has_restore_folders "$restore_name"; then
    has_data=true
    if [ -s "$DATA/$restore_name/old/snap/db" ]; then has_old=true; fi
  fi
  for old_generation in "$2"/generation/*; do
    if [ ! -f "$old_generation/etcd.conf" ]; then continue; fi
    report_missing_files "$old_generation/etcd.conf"
    old_release=$(readlink "$old_generation/bin") || :
    old_environment=$(base64 -w 0 <"$old_generation/etcd.conf")
  done
  data_fields="\"has_data\": $has_data, \"has_old\": $has_old, \"has_failed\": $has_failed"
  data_fields="$data_fields, \"has_low_index\": $has_low_index, \"was_opened\": $was_opened"
  generation_fields="\"old_release\": \"${old_release##*/}\", \"old_environment\": \"$old_environment\""
  v "$1" "{\"stage\": \"$(cat "$2/stage")\", $data_fields, $generation_fields, \"record\": $(cat "$2/record")}"
}

# Reports the last two restores. A record counts only once it has a stage; until then, the previous restore is the last one.
report_restores() {
  restore_key=restore
  for restore_record in "$CONFIG/restore" "$CONFIG/restore.previous"; do
    if [ ! -f "$restore_record/stage" ]; then continue; fi
    report_restore "$restore_key" "$restore_record"
    restore_key=restore.previous
  done
}

# Reports whether etcd-ha has put data of a removed member aside, and prints one fact for the folder of each restore.
report_data_put_aside() {
  for old_folder in "$DATA/$OLD_DATA"*; do
    if [ -d "$old_folder" ]; then v old-data yes; break; fi
  done
  for restore_folder in "$DATA/$RESTORE_DATA"*; do
    if [ -d "$restore_folder" ]; then v restore-data yes; fi
  done
}

# Reports the fence: the file that keeps clients from restored data until that data is verified.
report_fence() {
  if [ -e "$CONFIG/fence" ]; then v fenced yes; fi
}

# Reports the first data file that does not belong to etcd's account, for example because root has restored or copied it.
report_wrong_data_owner() {
  if [ ! -e "$DATA/member" ] && [ ! -e "$WAL" ]; then return 0; fi
  case $WAL in
    "$DATA"/member/*) set -- "$DATA/member";;
    *) set -- "$DATA/member" "$WAL";;
  esac
  foreign_file=$(exec find "$@" ! -type l ! -user "$ACCOUNT" \( -type d -o -links 1 \) -print -quit 2>/dev/null) || :
  if [ -n "$foreign_file" ]; then v not-owned "$foreign_file"; fi
}

# Reports the number of WAL files, whether only one of WAL and database exists, and the head of the newest WAL file, which has the
# IDs of member and cluster.
report_wal() {
  newest_wal='' wal_count=0
  for wal_file in "$WAL"/*.wal; do
    if is_numbered "$wal_file"; then newest_wal=$wal_file wal_count=$((wal_count + 1)); fi
  done
  v wal-files "$wal_count"
  if [ -z "$newest_wal" ]; then
    if [ -e "$DATA/member" ]; then v without-wal yes; fi
    if [ -e "$DATA/member" ] && [ ! -s "$DATA/member/snap/db" ]; then v without-either yes; fi
    return 0
  fi
  if [ ! -s "$DATA/member/snap/db" ]; then v without-database yes; fi
  head_bytes=1024
  # The first entries of a new member show whether its cluster has had a leader.
  if [ -n "$is_joining" ]; then head_bytes=16384; fi
  print_section wal wal_head "$head_bytes" "$newest_wal"
}

# Reports the name of the newest raft snapshot. The names are numbers of the same length, so the last one is the newest.
report_raft_snapshot() {
  newest_snapshot=
  for snapshot_file in "$DATA"/member/snap/*.snap; do
    if is_numbered "$snapshot_file"; then newest_snapshot=${snapshot_file##*/}; fi
  done
  if [ -n "$newest_snapshot" ]; then v raft-snapshot "$newest_snapshot"; fi
}

# Reports the owner of a member's data and the time of its last write, if the host has no configuration for it.
report_kept_disk() {
  if [ -z "$newest_wal" ] || [ -e "$CONFIG/active" ]; then return 0; fi
  v kept-disk "$(stat -c '%u:%g %Y' "$newest_wal" 2>/dev/null || :)"
}

# Reports whether a dangling link or a mount hides the data of a member that has started before.
report_hidden_data() {
  if [ -n "$newest_wal" ] || [ -n "$is_joining" ] || [ ! -e "$CONFIG/active" ]; then return 0; fi
  if [ -L "$DATA/member" ] && [ ! -e "$DATA/member" ]; then v dangling-member-link yes; fi
  # The mount goes away only for that process.
  if hidden_time=$(unshare --mount --propagation private sh -c 'umount -l "$1" && stat -c %Y "$1/member/snap/db"' sh "$DATA" 2>/dev/null); then
    v data-below-mount "$hidden_time"
  fi
}
