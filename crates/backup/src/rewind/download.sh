# shellcheck shell=sh disable=SC2016
# inputs: ACCOUNT MARKS WAL
# Reads the write-ahead log of a member, with the rights of its user. etcd may purge a file at any time.
cd /

# Prints `SIZE MODIFIED NAME` for each file, the oldest first.
list() {
  set --
  for file in "$WAL"/*.wal; do if is_numbered "$file"; then set -- "$@" "$file"; fi; done
  if [ $# != 0 ]; then stat -c '%s %Y %n' "$@" 2>/dev/null || :; fi
}

# send NAME: on a terminal, errors would become a part of the file.
send() { if is_root "$ACCOUNT"; then read_file "$WAL/$1"; else as_user "$ACCOUNT" nice cat "$WAL/$1"; fi 2>/dev/null; }
beginning() { as_user "$ACCOUNT" head -c 65536 "$WAL/$1" | base64 -w 0; }
marks() { as_user "$ACCOUNT" timeout 10 tail -qc 1900000 "$MARKS.old" "$MARKS" 2>/dev/null || :; }

# Prints `FOLDER HEAD` for the log from before each restore, the newest first. HEAD is the beginning of its first file.
put_aside() {
  as_user "$ACCOUNT" sh -c 'cd "$1" && ls -td "$2"*/old 2>/dev/null | while read -r old; do
    for file in "$old$3"/*.wal; do echo "${old%/old} $(head -c 512 "$file" 2>/dev/null | base64 -w 0)"; break; done
  done' sh "$@" || :
}

# last_bytes COUNT: the end of what the running member has written. The rest of the newest file is zeros.
last_bytes() {
  newest='' before=/dev/null end=''
  for file in "$WAL"/*.wal; do if is_numbered "$file"; then before=${newest:-$before} newest=$file; fi; done
  find /proc/[0-9]*/fd -maxdepth 1 -lname "*/${newest##*/}" 2>/dev/null | while read -r open; do
    # shellcheck disable=SC3013
    if [ "$open" -ef "$newest" ] && grep -qs '^lock:' "${open%/fd/*}/fdinfo/${open##*/}"; then
      read -r _ end <"${open%/fd/*}/fdinfo/${open##*/}"
      as_user "$ACCOUNT" sh -c 'if [ "$1" -gt "$2" ]; then tail -c $(($1 - $2)) "$3"; head -c "$2" "$4"
        else tail -c +$(($2 - $1 + 1)) "$4" | head -c "$1"; fi' sh "$1" "$end" "$before" "$newest" 2>/dev/null
      break
    fi
  done
}
