# shellcheck shell=sh disable=SC3013
# inputs: DATA WAL
# Finds the data files that were deleted while etcd has them open.

# is_among PATH OTHER_PATH...: whether the first path leads to the same file as one of the others.
is_among() {
  open_file=$1
  shift
  for named_file; do
    if [ "$open_file" -ef "$named_file" ]; then return 0; fi
  done
  return 1
}

# set_data_path NAME: sets `data_path` to the place of a data file, which is `db` or a file of the write-ahead log.
set_data_path() {
  if [ "$1" = db ]; then data_path=$DATA/member/snap/db; else data_path=$WAL/$1; fi
}

# note_if_deleted DESCRIPTOR: adds the descriptor to `deleted_files` if it leads to a data file that the disk no longer has.
note_if_deleted() {
  former_path=$(readlink "$1") || return 0
  case $former_path in
    */snap/db' (deleted)'|*/????????????????-????????????????.wal' (deleted)') former_path=${former_path% (deleted)};;
    *) return 0;;
  esac
  former_name=${former_path##*/}
  # The process chooses the name.
  case ${former_name%.wal} in *[!0123456789abcdef-]*) return 0;; esac
  set_data_path "$former_name"
  all_deleted_files="$all_deleted_files ${1##*/}:$former_name"
  if [ ! -e "$data_path" ]; then deleted_files="$deleted_files ${1##*/}:$former_name"; fi
}

# find_deleted_files PID: sets `deleted_files` to a word DESCRIPTOR_NUMBER:NAME for each deleted data file that the process has open.
# If another database has taken their place, it sets `replaced_files` instead.
# It starts no program for the files of a healthy member.
find_deleted_files() {
  deleted_files='' all_deleted_files='' replaced_files='' uses_database_on_disk=''
  for descriptor in "/proc/$1"/fd/*; do
    if [ ! -f "$descriptor" ] || [ ! -s "$descriptor" ]; then continue; fi
    if [ "$descriptor" -ef "$DATA/member/snap/db" ]; then
      uses_database_on_disk=yes
    elif ! is_among "$descriptor" "$WAL"/*; then
      note_if_deleted "$descriptor"
    fi
  done
  # Someone has put other data there, to which the files of this process do not belong.
  if [ -e "$DATA/member/snap/db" ] && [ -z "$uses_database_on_disk" ]; then replaced_files=$all_deleted_files deleted_files=''; fi
}
