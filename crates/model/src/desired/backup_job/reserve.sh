# shellcheck shell=sh disable=SC2034
# inputs: ACTIVE DATABASE IS_DEFAULT WAL
# How much space the backups leave free in the working folder, which may be on a disk that etcd needs. Sizes are in KiB.

disk_of() { df --output=source "$1" | tail -n 1; }

# is_on_disk_of FOLDER: the subvolumes of one disk have other device numbers, but the same source.
is_on_disk_of() {
  if [ "$(stat -c %d .)" = "$(stat -c %d "$1")" ]; then return 0; fi
  case $(disk_of .) in /dev/*) [ "$(disk_of .)" = "$(disk_of "$1")" ];; *) return 1;; esac
}

shares_disk_with_etcd() { is_on_disk_of "${DATABASE%/*}" || is_on_disk_of "$WAL"; }

free_space() { df --output=avail -k . | tail -n 1; }

# Prints the space that the job leaves free if it can.
reserve() {
  if [ "$IS_DEFAULT" != true ]; then echo 262144; return; fi
  if ! shares_disk_with_etcd; then echo 1048576; return; fi
  quota=$(sed -n 's/^ETCD_QUOTA_BACKEND_BYTES=\([1-9][0-9]\{0,17\}\)$/\1/p' "$ACTIVE/etcd.conf" | tail -n 1)
  echo $((${quota:-2147483648} / 1024 + 1048576))
}
