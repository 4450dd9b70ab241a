# shellcheck shell=sh disable=SC2046
# wal_head LENGTH FILE: prints the beginning of a WAL file. Its entries have keys and values, which sudo must not log.
wal_head() {
  if output_logged; then wal_head_without_data "$@"; else head -c "$1" "$2"; fi
}

# wal_head_without_data LENGTH FILE: prints only what the controller reads there: the records up to the IDs, and an empty entry if
# the cluster has had a leader. crates/etcd/src/wal/record.rs describes the format.
wal_head_without_data() (
  file=$2 end=0 had_leader=
  set -- $(head -c "$1" "$file" | od -A n -v -t u1)
  if [ $# = 0 ]; then exit 0; fi
  while [ $# -ge 10 ] && [ "$1$2$3$4$5$6$7$8" != 00000000 ]; do
    size=$((8 + $1 + ($2 << 8) + ($3 << 16) + ($4 << 24) + ($8 & 7)))
    end=$((end + size))
    # These eight bytes are no valid header either.
    if [ "$5$6$7" != 000 ]; then printf 'damaged!'; break; fi
    if [ "$size" -gt $# ]; then break; fi
    case $9:${10} in
      8:1) if [ "$end" -le 64 ]; then head -c "$end" "$file"; fi;;
      8:2) if [ -z "$had_leader" ] && is_after_first_term "$@"; then had_leader=yes; fi;;
      8:[345]) ;;
      *) printf 'damaged!'; break;;
    esac
    shift "$size"
  done
  if [ -n "$had_leader" ]; then printf '\010\0\0\0\0\0\0\0\010\002\020\0\032\002\020\002'; fi
  printf '\0\0\0\0\0\0\0\0'
)

# is_after_first_term BYTE...: whether these bytes begin with the record of an entry whose term is above 1.
is_after_first_term() {
  shift 10
  # The checksum, the length of the entry, and its type come before the term. Each is a tag and a number of variable length.
  for tag in 16 26 8; do
    if [ "${1:-}" != "$tag" ]; then continue; fi
    while [ "${2:-0}" -ge 128 ]; do shift; done
    if [ $# -lt 2 ]; then return 1; fi
    shift 2
  done
  [ "${1:-}" = 16 ] && [ "${2:-0}" -gt 1 ]
}
