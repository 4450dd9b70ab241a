# shellcheck shell=sh disable=SC2046
# inputs: DATABASE MARKS
# Notes the time, and the last raft entry in DATABASE. Reading the file needs no certificate, no login and no HTTP client.
# `crates/etcd/src/snapshot/bolt.rs` describes its format.

# numbers TYPE OFFSET LENGTH: the `od -j` of uutils before 0.10 would read all that it skips.
numbers() { dd if="$DATABASE" bs="$3" count=1 skip="$2" iflag=skip_bytes status=none | od -An -v -t "$1"; }

# Prints `consistent_index` in hexadecimal. The bucket `meta` is the last one, and so small that it lies within the tree of buckets.
applied() {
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
    sed -nE 's/.*636f6e73697374656e745f696e64657800(.{14}).*/\1/p'
}

mark() {
  # etcd may have used the page for something else meanwhile.
  for _ in 1 2 3 4 5 6 7 8 9; do
    if [ -r "$DATABASE" ] && index=$(applied) && [ -n "$index" ]; then
      echo "$(date +%s) $((0x$index))" >>"$MARKS"
      if [ "$(stat -c %s "$MARKS")" -gt 1500000 ]; then mv "$MARKS" "$MARKS.old"; fi
      return
    fi
  done
}
