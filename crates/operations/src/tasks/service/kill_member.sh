# shellcheck shell=sh disable=SC2016
# inputs: ASIDE DATA ETCD_PID UNIT WAL
# Kills the member, and leaves its unit stopped. Deleted data files that the process has open are written back first.
# The process is suspended from before the copy until its end, so the files are as after a crash, with every acknowledged write.

# create_owned_folder PATH: creates a missing folder for etcd's user, who may not be allowed to write to the folder above.
create_owned_folder() (
  if is_root "$owner"; then enter "$1" 700; exit 0; fi
  if [ -e "$1" ] || as_user "$owner" mkdir -p "$1" 2>/dev/null; then exit 0; fi
  enter "${1%/*}/" 755 && only_ours . && mkdir "./${1##*/}" && chown "$owner_ids" "./${1##*/}"
)

# in_data_folder COMMAND...: runs in the folder of `data_path`, as etcd's user. If that is root, another user may own the folders.
in_data_folder() (
  if is_root "$owner"; then enter "${data_path%/*}"; exec "$@"; fi
  as_user "$owner" sh -c 'cd "$0" && exec "$@"' "${data_path%/*}" "$@"
)

# save_input NAME: writes the input to a new file in the folder of `data_path`.
save_input() {
  if is_root "$owner"; then
    in_data_folder sh -ec 'rm -f "$1"; dd of="$1" conv=excl bs=1M status=none' sh "$1"
  else
    # The user opens the file again, and so gets no file that only root may read.
    in_data_folder sh -c 'cat /proc/self/fd/0 >"$1"' sh "$1"
  fi
}

# Copies each deleted file to its old folder, under a name that etcd ignores.
copy_deleted_files() {
  for folder in "$DATA" "$DATA/member/snap" "$WAL"; do create_owned_folder "$folder" || return 1; done
  for deleted_file in $deleted_files; do
    set_data_path "${deleted_file#*:}"
    save_input "${data_path##*/}.saved" <"/proc/$ETCD_PID/fd/${deleted_file%:*}" || return 1
    sync "$data_path.saved" "${data_path%/*}" || return 1
  done
}

# Lets systemd start the member again, unless its start was blocked before this script.
lift_own_block() {
  if [ -z "$was_blocked" ]; then unblock_start; fi
}

# Deletes the copies, and leaves the member as it was.
abandon_copies() {
  for deleted_file in $deleted_files; do
    set_data_path "${deleted_file#*:}"
    in_data_folder rm -f "${data_path##*/}.saved" || :
  done
  lift_own_block
  if [ -z "$was_stopped" ]; then kill -CONT "$ETCD_PID"; fi
}

# Gives the copies their real names. While the process lives, they could become outdated and still look like its data.
rename_copies() {
  for deleted_file in $deleted_files; do
    set_data_path "${deleted_file#*:}"
    in_data_folder mv -T "${data_path##*/}.saved" "${data_path##*/}"
    sync "${data_path%/*}" "$DATA/member" "$DATA"
  done
}

if ! is_member_process "$ETCD_PID"; then echo "process $ETCD_PID has ended, or is not part of $UNIT" >&2; exit 1; fi
owner=$(stat -c %U "/proc/$ETCD_PID") owner_ids=$(stat -c %u:%g "/proc/$ETCD_PID")
# The user of a pod needs no account.
if ! id -u "$owner" >/dev/null 2>&1; then owner=$owner_ids; fi
was_blocked=
if is_start_blocked; then was_blocked=yes; fi
was_stopped=$(grep '^State:.T' "/proc/$ETCD_PID/status") || :
# A frozen process is left stopped by the signal if its files cannot be saved.
if find_frozen_group "$ETCD_PID"; then was_stopped=yes; fi
umask 077
# A lost connection must not end the script between the kill and the renaming.
trap '' HUP PIPE TERM
note_dependents 2>/dev/null || :
# systemd must not start the member before its files are back.
if [ -z "$was_blocked" ]; then block_start "$STOP_BLOCK"; fi
systemctl daemon-reload
kill -STOP "$ETCD_PID"
# The signal takes over from the freezer, under which the process must not be killed.
thaw_unit
thaw_process "$ETCD_PID"
find_deleted_files "$ETCD_PID"
# Other data is in their place, so the files go into the folder ASIDE.
if [ -n "$replaced_files" ]; then deleted_files=$replaced_files DATA=$ASIDE WAL=$ASIDE/member/wal; fi
if [ -n "$deleted_files" ] && ! copy_deleted_files; then
  abandon_copies
  echo "the deleted files of process $ETCD_PID could not be saved, so the member was not stopped; to give them up, kill that process" >&2
  exit 1
fi
prevent_restart
kill -KILL "$ETCD_PID"
rename_copies
trap - HUP PIPE TERM
stop_unit
systemctl reset-failed "$UNIT" 2>/dev/null || :
lift_own_block
