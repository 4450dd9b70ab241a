# shellcheck shell=sh disable=SC2016
# inputs: ACCOUNT BIN DATABASE LIMIT
# Has etcd's own tool walk through all pages of the database, and prints the beginning of its errors. It only reads.
# A member that is up by now has the lock, and the answer is `in use`.
tool=$BIN/etcdutl
if [ ! -e "$tool" ]; then tool=$BIN/etcdctl; fi
as_user "$ACCOUNT" sh -c 'if flock -s -w 2 9; then timeout "$1" "$2" snapshot status "$3" 2>&1 >/dev/null; else echo in use; fi 9<"$3"' \
  sh "$LIMIT" "$tool" "$DATABASE" 2>/dev/null | head -c 4096 || :
