# shellcheck shell=sh disable=SC2154
# inputs: COMPRESS DATABASE FOLDER IS_DEFAULT JOB MAKES_ROOM TARGETS
# Makes room for a backup in the working folder. Sizes are in KiB.

# Sets `free`, the size of the `database`, and `least_free`: with that much, the default job takes a backup on any disk.
measure_space() {
  free=$(free_space) database=$(($(stat -c %s "$DATABASE") / 1024))
  least_free=$((2 * database + 1048576))
}

# Prints the space that a backup takes while it is made. A plain snapshot lies beside its compressed or encrypted copy for a while.
space_for_backup() {
  if [ "$IS_DEFAULT" != true ] || [ "$COMPRESS" = true ] || [ -e "$JOB/recipients" ]; then echo $((2 * database)); else echo "$database"; fi
}

# choose_oldest KIB: sets `chosen` to the oldest backups that have reached all targets and free that much. Fails if they free less.
choose_oldest() {
  lacking=$1 chosen=
  for file in $(expendable 1 0 0 0 0); do
    for target in $TARGETS; do if [ -e ".$file.to-$target" ]; then continue 2; fi; done
    lacking=$((lacking - $(stat -c %s "$file") / 1024)) chosen="$chosen $file"
    if [ "$lacking" -le 0 ]; then return 0; fi
  done
  return 1
}

# can_free KIB: whether that much is free, or will be without the backups in `surplus`.
can_free() {
  surplus=
  if [ "$free" -ge "$1" ]; then return 0; fi
  if [ "$MAKES_ROOM" != true ] || ! choose_oldest $(($1 - free)); then return 1; fi
  surplus=$chosen
}

# Sets `surplus` to the backups that have to go before the next one fits. Fails if it cannot fit.
plan_space() {
  measure_space
  needed=$(($(reserve) + $(space_for_backup)))
  if can_free "$needed"; then return 0; fi
  if [ "$least_free" -lt "$needed" ]; then
    needed=$least_free
    if can_free "$needed"; then return 0; fi
  fi
  fail "$FOLDER needs $((needed / 1024)) MiB of space, and has $((free / 1024)) MiB" space
}

delete_to_make_room() { for file in "$@"; do echo "deleting $file to make room"; delete "$file"; done; }

# On a disk of etcd, the default job gives up its oldest backups if the next one then fits. On a nearly full disk it does so in any
# case, since etcd needs a copy of its database for a defragmentation, and new files for its write-ahead log.
yield_space() {
  if [ "$IS_DEFAULT" != true ] || [ ! -e "$DATABASE" ]; then return 0; fi
  measure_space
  if [ "$free" -ge "$least_free" ] || ! shares_disk_with_etcd; then return 0; fi
  if choose_oldest $((least_free - free)) || [ "$free" -lt $((database + 262144)) ]; then
    # shellcheck disable=SC2086
    delete_to_make_room $chosen
  fi
}
