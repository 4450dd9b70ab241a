# shellcheck shell=sh disable=SC2154
# inputs: ACTIVE COMPRESS DATABASE FOLDER IS_DEFAULT JOB TARGETS
# Makes room for a backup in the working folder, which may be on the disk that etcd needs. Sizes are in KiB.

disk_of() { df --output=source "$1" | tail -n 1; }

# The subvolumes of one disk have other device numbers, but the same source.
shares_disk_with_data() {
  if [ "$(stat -c %d .)" = "$(stat -c %d "${DATABASE%/*}")" ]; then return 0; fi
  case $(disk_of .) in /dev/*) [ "$(disk_of .)" = "$(disk_of "${DATABASE%/*}")" ];; *) return 1;; esac
}

# Prints the space that the job leaves free.
space_to_leave() {
  if [ "$IS_DEFAULT" != true ]; then echo 262144; return; fi
  if ! shares_disk_with_data; then echo 1048576; return; fi
  quota=$(sed -n 's/^ETCD_QUOTA_BACKEND_BYTES=\([1-9][0-9]\{0,17\}\)$/\1/p' "$ACTIVE/etcd.conf" | tail -n 1)
  echo $((${quota:-2147483648} / 1024 + 1048576))
}

# Prints the space that a backup takes while it is made. A plain snapshot lies beside its compressed or encrypted copy for a while.
space_for_backup() {
  size=$(stat -c %s "$DATABASE")
  if [ "$IS_DEFAULT" != true ] || [ "$COMPRESS" = true ] || [ -e "$JOB/recipients" ]; then size=$((size * 2)); fi
  echo $((size / 1024))
}

# choose_oldest KIB: sets `chosen` to the oldest backups that have reached all targets and free that much. Fails if they free less.
choose_oldest() {
  lacking=$1 chosen=
  for file in $(expendable 1); do
    for target in $TARGETS; do if [ -e ".$file.to-$target" ]; then continue 2; fi; done
    lacking=$((lacking - $(stat -c %s "$file") / 1024)) chosen="$chosen $file"
    if [ "$lacking" -le 0 ]; then return 0; fi
  done
  return 1
}

# Sets `surplus` to the backups that have to go before the next one fits. Fails if it cannot fit.
plan_space() {
  to_leave=$(space_to_leave) free=$(df --output=avail -k . | tail -n 1) surplus=
  needed=$((to_leave + $(space_for_backup)))
  if [ "$free" -ge "$needed" ]; then return; fi
  # With a schedule of the user's and no target, the user's `keep` counts more than the next backup.
  if [ "$IS_DEFAULT" = true ] || [ -n "$TARGETS" ]; then
    if choose_oldest $((needed - free)); then surplus=$chosen; return; fi
  fi
  if [ "$IS_DEFAULT" != true ]; then fail "$FOLDER needs $((needed / 1024)) MiB of space" space; fi
  fail "$FOLDER needs $((needed / 1024)) MiB of space, since the job leaves $((to_leave / 1024)) MiB free" space
}

delete_to_make_room() { for file in "$@"; do echo "deleting $file to make room"; delete "$file"; done; }

# If other files have taken the space that the default job leaves free, it gives up its oldest backups, even if no new one fits.
yield_space() {
  if [ "$IS_DEFAULT" != true ]; then return 0; fi
  lacking=$(($(space_to_leave) - $(df --output=avail -k . | tail -n 1)))
  if [ "$lacking" -le 0 ]; then return 0; fi
  choose_oldest "$lacking" || :
  # shellcheck disable=SC2086
  delete_to_make_room $chosen
}
