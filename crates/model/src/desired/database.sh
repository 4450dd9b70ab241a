# shellcheck shell=sh disable=SC2046,SC2034
# inputs: DATABASE
# Reads numbers from a member's database. That needs no certificate, no login and no HTTP client.
# `crates/etcd/src/snapshot/bolt.rs` describes its format.

# The keys `consistent_index` and `scheduledCompactRev`.
APPLIED_INDEX=636f6e73697374656e745f696e646578
COMPACTED_REVISION=7363686564756c6564436f6d70616374526576

# numbers TYPE OFFSET LENGTH: the `od -j` of uutils before 0.10 would read all that it skips.
numbers() { dd if="$DATABASE" bs="$3" count=1 skip="$2" iflag=skip_bytes status=none | od -An -v -t "$1"; }

# meta_number KEY: prints the number that the bucket `meta` has for KEY. Both are hexadecimal.
# That bucket is the last one, and so small that it lies within the tree of buckets.
meta_number() {
  key=$1
  size=$(numbers u4 24 4)
  # Of each meta page: the root of that tree, three other numbers, and the transaction.
  set -- $(numbers u8 32 40) $(numbers u8 $((size + 32)) 40)
  if [ "$5" -gt "${10}" ]; then page=$1; else page=$6; fi
  for _ in 1 2 3; do
    # The kind of the page, and the numbers of its elements and of its overflow pages.
    set -- $(numbers u2 $((page * size + 8)) 6)
    if [ "$1" != 1 ]; then break; fi
    page=$(numbers u8 $((page * size + $2 * 16 + 8)) 8)
  done
  [ "$3" -lt 4 ] && numbers x1 $((page * size)) $((($3 + 1) * size)) | tr -cd 0-9a-f |
    sed -nE "s/.*${key}00(.{14}).*/\\1/p"
}
