# shellcheck shell=sh disable=SC2016,SC3013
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

# is_used_by_other_unit FOLDER: whether a process has the database in that `member` folder open, or a unit or a pod names its parent.
is_used_by_other_unit() {
  # In a container, the same file has another path.
  for descriptor in $(find /proc/[0-9]*/fd -maxdepth 1 -lname '*/snap/db' 2>/dev/null || :); do
    if [ "$descriptor" -ef "$1/snap/db" ]; then return 0; fi
  done
  if [ "${1%/*}" = "$DATA" ] || [ "${1##*/}" != member ]; then return 1; fi
  grep -rhsF -- "${1%/*}" /etc/systemd/system /usr/lib/systemd/system /etc/default /etc/kubernetes/manifests /etc/etcd/etcd.* |
    sed "s/[=[:space:]:\"']/\\n/g" | grep -qxF -e "${1%/*}" -e "${1%/*}/"
}

# report_if_other_data FOLDER: reports a `member` folder that nothing uses: the time of its last write, the head of its log, and its
# database.
report_if_other_data() {
  if [ ! -s "$1/snap/db" ] || [ "$1/snap/db" -ef "$DATA/member/snap/db" ]; then return 0; fi
  # Another user may have chosen the name, and it ends up in printed commands.
  case $1 in *[!A-Za-z0-9._+:@=/~-]*|*/"$TRASH"/*|*/"$OLD_DATA"*|*/"$RESTORE_DATA"*) return 0;; esac
  if is_used_by_other_unit "$1"; then return 0; fi
  other_head=
  for other_wal in "$1"/wal/*.wal; do
    if is_numbered "$other_wal"; then other_head=$(wal_head 64 "$other_wal" 2>/dev/null | base64 -w 0); fi
  done
  v other-data "$(stat -c %Y "$1/snap/db" 2>/dev/null || :)|$other_head|$1/snap/db"
}

# may_hang PATH: whether a share is mounted there, or it is a link, which may lead to one.
may_hang() {
  while read -r _ mount_point mount_type _; do
    if [ "$mount_point" != "$1" ]; then continue; fi
    case $mount_type in nfs*|cifs|smb*|fuse*|autofs|ceph|9p) return 0;; esac
  done </proc/self/mounts
  [ -L "$1" ]
}

# Reports the copies of a member's data in and beside the data folder.
report_other_data() {
  for neighbour in "${DATA%/*}"/* "$DATA"/*; do
    case $neighbour in "$DATA"|"$DATA/member") continue;; "$DATA"*|*etcd*) ;; *) continue;; esac
    if may_hang "$neighbour"; then continue; fi
    report_if_other_data "$neighbour"
    report_if_other_data "$neighbour/member"
  done
}

# Looks further if a member that has started before has no log: below a mount, behind a link, in `lost+found`, and on local disks.
report_places_of_lost_data() {
  if [ -n "$newest_wal" ] || [ -n "$is_joining" ] || [ ! -e "$CONFIG/active" ]; then return 0; fi
  if [ -L "$DATA/member" ] && [ ! -e "$DATA/member" ]; then v dangling-member-link yes; fi
  # The mount goes away only for that process.
  if hidden_time=$(unshare --mount --propagation private sh -c 'umount -l "$1" && stat -c %Y "$1/member/snap/db"' sh "$DATA" 2>/dev/null); then
    v data-below-mount "$hidden_time"
  fi
  for orphan in "$DATA"/lost+found/\#* "$DATA"/lost+found/\#*/db "$DATA"/lost+found/\#*/snap/db; do
    report_if_database "$orphan"
  done
  # Folders of other users may have anything. The limit is for large trees, and for mounts that hang.
  timeout 1 find /srv /mnt /data /media /root /opt /var/backups /var/lib -maxdepth 5 \
    \( -path "$DATA*" -o -name docker -o -name containerd -o ! \( -user root -o -user "$ACCOUNT" \) -o -name "*$NEWLINE*" \) -prune \
    -o -path '*/snap/db' -type f -print 2>/dev/null |
    while IFS= read -r found_database; do report_if_other_data "${found_database%/snap/db}"; done || :
}

# report_if_database FILE: reports a file that has the magic number of etcd's database.
report_if_database() {
  case ${1##*/lost+found/\#} in *[!0-9a-z/]*) return 0;; esac
  if [ ! -f "$1" ] || [ -L "$1" ] || [ "$(od -A n -t x1 -j 16 -N 4 "$1" 2>/dev/null)" != ' ed da 0c ed' ]; then return 0; fi
  v other-data "$(stat -c %Y "$1" 2>/dev/null || :)||$1"
}
