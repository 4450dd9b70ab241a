# shellcheck shell=sh disable=SC2164,SC2016,SC2030,SC2031
# inputs: ACCOUNT ASIDE DATA LEADS OUR_ACCOUNT TAKE_DATA UNIT UNIT_FILE WAL
# The steps of a restore on one host. Each can be interrupted and repeated. The working folder is the one with the generations.
#
# etcd's user controls the data folders, so everything in there is done with its rights. If that user is root, another user may still
# own a data folder. So each step first changes into the folder in which it works, and uses no path through the data folder.

require_own
as_etcd() { as_user "$ACCOUNT" "$@"; }

# Makes the previous restore the last one again, if the next one has no stage.
reinstate() { if [ ! -e restore/stage ] && [ -d restore.previous ]; then rm -rf restore; mv -T restore.previous restore; sync .; fi; }
reinstate

# drop_record FOLDER: without its stage, the rest does not count.
drop_record() { rm -f "$1/stage"; rm -rf "$1"; }

# write FILE TEXT: in one step, and durably.
write() { printf '%s\n' "$2" >.restore.new; sync .restore.new; mv -T .restore.new "$1"; sync . restore; }

# enter_aside DATA_FOLDER: changes into the folder of this restore.
enter_aside() { enter "$1/$ASIDE"; }

# enter_staging DATA_FOLDER: the same, for steps that follow the names in there.
enter_staging() {
  enter_aside "$1"
  if is_root "$ACCOUNT"; then require_own; fi
}

# on_data SCRIPT [ENTER]: runs in each data folder, or where the function ENTER leads from there. $1 is the name of etcd's data in the
# data folder, and $2 that of the folder of this restore.
on_data() {
  for data in ${WAL:+"$WAL/wal"} "$DATA/member"; do
    (
      "${2:-enter}" "${data%/*}"
      as_etcd sh -ec 'umask 077; SYNC_FLAG=$3; sync() { command sync $SYNC_FLAG "$@"; }; '"$1" sh "${data##*/}" "$ASIDE" "${SYNC_FLAG:-}"
    )
  done
}

# The exit status if a host has got other data than the verified snapshot.
WRONG_SNAPSHOT=65

# `cat` has larger buffers than `tee`.
store_input() { as_etcd sh -c 'cat >work/snapshot'; }

# write_snapshot SOURCE LENGTH CHECKSUM: writes `work/snapshot`. Its database is the first LENGTH bytes that the command SOURCE prints
# or, if SOURCE is empty, those of stdin. The controller's CHECKSUM follows, in Base64, so etcdutl refuses any other database.
write_snapshot() {
  if [ -z "$1" ]; then store_input; else eval "$1" | store_input; fi
  written_bytes=$(as_etcd stat -c %s work/snapshot)
  if [ "$written_bytes" -lt "$2" ]; then echo "the snapshot arrived incomplete" >&2; exit "$WRONG_SNAPSHOT"; fi
  as_etcd truncate -s "$2" work/snapshot
  echo "$3" | base64 -d | as_etcd tee -a work/snapshot >/dev/null
}

# take_working_copy FOLDER OWNER: prints the database in a copy of the member's data, and deletes that copy. An unreadable one
# goes, too, since the upload that follows needs its space.
take_working_copy() {
  if is_root "$2"; then read_file "$1/member/snap/db" || :; else as_user "$2" cat "$1/member/snap/db" || :; fi
  as_user "$2" rm -rf "$1"
}

# link_source FILE: makes a database on this host the snapshot, and keeps it in `source` until the controller has its copy.
link_source() { as_etcd sh -ec 'umask 077; mkdir -p source/snap; ln "$1" source/snap/db || cp "$1" source/snap/db; ln -s ../source/snap/db work/snapshot' sh "$1"; }
drop_source() { if [ ! -e restore/uncompared ]; then on_data 'rm -rf source' enter_aside; fi; }

# restore_snapshot TOOL SHA256 SOURCE LENGTH CHECKSUM OPTION...: turns the snapshot into `work/data` in the folders of this restore.
# Without SHA256, SOURCE is the path of a database that has not left this host.
restore_snapshot() (
  tool=$1 expected_digest=$2 source=$3 length=$4 checksum=$5
  shift 5
  if [ -n "$WAL" ]; then
    enter_staging "$WAL"
    exec 7<.
    set -- "$@" --wal-dir /dev/fd/7/work/data/wal
  fi
  enter_staging "$DATA"
  if [ -n "$expected_digest" ]; then
    write_snapshot "$source" "$length" "$checksum"
  else
    link_source "$source"
    set -- "$@" --skip-hash-check
  fi
  if said=$(as_etcd env -i nice "$tool" snapshot restore work/snapshot --data-dir work/data "$@" 2>&1); then return 0; fi
  if [ -n "$expected_digest" ] && [ "$(as_etcd cat work/snapshot | sha256sum)" != "$expected_digest  -" ]; then
    echo "the snapshot differs from the verified one" >&2
    exit "$WRONG_SNAPSHOT"
  fi
  printf '%s\n' "$said" | tail -n 3 >&2
  exit 1
)

# unpack_data RECORD ABANDONED RELEASE SHA256 SOURCE LENGTH CHECKSUM OPTION...: restores the snapshot beside the member's data.
unpack_data() {
  if [ -n "$2" ]; then (ASIDE=$2; cancel); fi
  if [ -e restore/stage ]; then drop_record restore.previous; mv -T restore restore.previous; fi
  rm -rf restore
  mkdir restore
  write restore/record "$1"
  write restore/folder "$ASIDE"
  write restore/stage staging
  tool=$3/etcdutl
  if [ ! -e "$tool" ]; then tool=$3/etcdctl; fi
  on_data 'rm -rf "$2"; mkdir "$2"'
  on_data 'mkdir work' enter_staging
  trap 'on_data "rm -rf work" enter_aside' EXIT
  shift 3
  restore_snapshot "$tool" "$@"
  on_data 'mv -T "work/data/$1" new; rm -rf work; find . -exec sync ${SYNC_FLAG:+-d} {} +; sync ..' enter_staging
}

# These three take the arguments of `unpack_data`. After the last one, `raise_index` completes the staging.
stage_data() { unpack_data "$@"; write restore/stage staged; }
stage_with_low_index() { unpack_data "$@"; write restore/low-index yes; write restore/stage staged; }
unpack_and_print_raft_files() {
  unpack_data "$@"
  (enter_staged_log; as_etcd head -c 32768 "$staged_log") | base64 -w 0
  echo
  (enter_staging "$DATA"; as_etcd sh -c 'cat new/snap/*.snap') | base64 -w 0
}

# Changes into the folder of this restore that has the log, and sets `staged_log` to the path of its only file.
enter_staged_log() {
  enter_staging "${WAL:-$DATA}"
  staged_log=0000000000000000-0000000000000000.wal
  if [ -n "$WAL" ]; then staged_log=new/$staged_log; else staged_log=new/wal/$staged_log; fi
}

# overwrite FILE OFFSET BASE64
overwrite() {
  echo "$3" | base64 -d |
    as_etcd sh -ec 'umask 077; said=$(dd of="$1" bs=1 seek="$2" conv=notrunc,fsync 2>&1) || { echo "$said" | head -n 1 >&2; exit 1; }' sh "$1" "$2"
}

# raise_index LOG SNAPSHOT_NAME SNAPSHOT OFFSET INDEX: writes the raft files, and INDEX at OFFSET of the database. LOG, SNAPSHOT and
# INDEX are in Base64.
raise_index() {
  (enter_staged_log; overwrite "$staged_log" 0 "$1")
  (
    enter_staging "$DATA"
    as_etcd sh -c 'rm new/snap/*.snap'
    overwrite "new/snap/$2" 0 "$3"
    overwrite new/snap/db "$4" "$5"
    as_etcd sync new/snap
  )
  write restore/stage staged
}

# take_down STAGE: stops the member so that no reboot, no rollback and no other unit starts it.
take_down() {
  stop_timer
  if [ "$(cat restore/stage)" = staged ]; then
    rm -rf restore/generation
    mkdir restore/generation
    if [ -d active ]; then cp -a "$(readlink active)" restore/generation; find restore/generation ! -type l -exec sync ${SYNC_FLAG:+-d} {} +; fi
  fi
  write restore/stage "$1"
  block_start "$SWAP_BLOCK"
  if has_unit; then
    systemctl disable --quiet "$UNIT"
    sync "${UNIT_FILE%/*}" "${UNIT_FILE%/*}"/*.wants
  fi
  if ! is_inactive; then stop_with_others "$LEADS"; fi
}

# Earlier generations name another cluster, so no rollback may return to them.
drop_history() { rm -f fallback newer previous join rollback.sh rolled-back; }

require_stopped() {
  block_start_for_swap
  if may_have_process; then echo "etcd was started again in the meantime" >&2; exit 1; fi
}

# take_data: gives the data of a member that another unit has run to our user, with what was staged beside it.
take_data() { if [ -n "$TAKE_DATA" ]; then (eval "$TAKE_DATA"); ACCOUNT=$OUR_ACCOUNT; fi; }

# swap_data URL: puts the restored data in place, and closes the fence.
swap_data() {
  require_stopped
  take_data
  skip_boot_check
  write fence "ETCD_LISTEN_CLIENT_URLS=$1"
  on_data 'if [ -e new ]; then if [ -e "../$1" ]; then mv -T "../$1" old; fi; mv -T new "../$1"; fi; sync . ..' enter_aside
  drop_history
  if [ -e "$RETIRED" ]; then write restore/retired yes; unretire; fi
}

open_fence() {
  : >restore/opened
  write restore/stage verified
  rm -f fence
  sync .
  stop_with_others "$LEADS"
}

# Deletes data that was only staged.
unstage() { write restore/stage staging; on_data 'rm -rf "$2"'; write restore/stage undone; }

# The same if no member was stopped on any host. Nothing is left of the restore.
cancel() { write restore/stage staging; on_data 'rm -rf "$2"'; drop_record restore; reinstate; }

# trust FOLDER: the digests of the files that say which certificates a member accepts.
trust() { (cd "$1/ssl" && sha256sum ca.pem peer-ca.pem crl.der) 2>/dev/null || :; }

# with_present_trust FOLDER: makes that generation active, but with the active certificates. Its own may be of a CA that was
# dropped since, or lack a revocation.
with_present_trust() {
  new=generations/.incoming.undo lines='^ETCD_(CLIENT_CRL|PEER_CRL|PEER_TRUSTED_CA)_FILE='
  rm -rf "$new"
  cp -a "$1" "$new"
  rm -rf "$new/ssl"
  cp -a active/ssl "$new/ssl"
  { grep -Ev "$lines|^HA_GENERATION=" "$1/etcd.conf"; grep -E "$lines" active/etcd.conf || :; } >"$new/etcd.conf"
  name=$({ cat "$new"/etcd.*; trust "$new"; readlink "$new/bin"; } | sha256sum | head -c 16)
  echo "HA_GENERATION=$name" >>"$new/etcd.conf"
  find "$new" ! -type l -exec sync ${SYNC_FLAG:+-d} {} +
  if [ ! -d "generations/$name-undo" ]; then mv -T "$new" "generations/$name-undo"; fi
  link active "generations/$name-undo"
}

# swap_back [START]: returns to the data from before, and starts the member with the function START.
swap_back() {
  require_stopped
  take_data
  skip_boot_check
  if [ -e restore/retired ]; then retire earlier 'an earlier command'; fi
  on_data 'if [ ! -e new ]; then mkdir -p "../$1"; mv -T "../$1" new; fi; if [ -e old ]; then mv -T old "../$1"; fi; sync . ..' enter_aside
  drop_history
  rm -f fence
  "${1:-start_former_generation}"
  write restore/stage undone
}

# Takes back what `take_down` has done to a member that it could not stop.
keep_running() {
  write restore/stage undoing
  unblock_start
  systemctl enable --quiet "$UNIT"
  if ! may_have_process; then systemctl start --no-block "$UNIT"; fi
  prune
  write restore/stage undone
}

# The counterparts of `start_former_generation` for a member that did not run before the restore.
keep_pod_parked() { sync .; }
keep_unit_stopped() { return_to_former_generation lift_only_swap_block; }
keep_unit_disabled() { return_to_former_generation disable_and_lift_swap_block; }

# The block of `etcd-ha stop` stays.
lift_only_swap_block() { rm -f "$SWAP_BLOCK"; sync "${SWAP_BLOCK%/*}"; systemctl daemon-reload; }
disable_and_lift_swap_block() { systemctl disable --quiet "$UNIT"; lift_only_swap_block; }

start_former_generation() { return_to_former_generation unblock_and_start; }
unblock_and_start() { unblock_start; reload; systemctl start --no-block "$UNIT"; }

# return_to_former_generation FUNCTION: activates the generation from before. If there was one, enables its unit, and calls FUNCTION.
return_to_former_generation() {
  after_enabling=$1
  set -- restore/generation/*
  if [ -f "$1/ssl/ca.pem" ] && [ -f active/ssl/ca.pem ] && [ ! -d "$1/drop-ins" ] && [ "$(trust "$1")" != "$(trust active)" ]; then
    with_present_trust "$1"
  elif [ -d "$1" ]; then
    if [ ! -d "generations/${1##*/}" ]; then
      rm -rf generations/.incoming.undo
      cp -al "$1" generations/.incoming.undo
      mv -T generations/.incoming.undo "generations/${1##*/}"
    fi
    link active "generations/${1##*/}"
  else
    rm -f active
  fi
  # After a power cut, the old data must not start with the restore's generation or its fence.
  if [ -d generations ]; then sync generations; fi
  sync .
  if [ -e "$RETIRED" ] && [ -d active ]; then
    install_unit yes
    unblock_start
  elif [ -e active/etcd.service ] || [ -d active/drop-ins ]; then
    install_unit ''
    "$after_enabling"
  else
    rm -f "$UNIT_FILE"
    unblock_start
    systemctl daemon-reload
  fi
  prune
}

# The record goes first: without it, no run tries to return to the data.
discard_old_data() { drop_record restore.previous; drop_record restore; sync .; on_data 'rm -rf "$2"*'; }
