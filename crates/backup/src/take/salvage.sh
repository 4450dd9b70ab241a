# shellcheck shell=sh disable=SC2164,SC2016
# inputs: ACCOUNT COPY DATA ETCD LIMIT LOGGER MEMBER QUOTA UNIT WAL
# Turns a copy of a member's data, in the folder COPY, into a snapshot. The member and its own files are not touched.
# Root uses no path through the data folder twice, since another user may own that folder.
cd /
private=${UNIT%.service}-salvage.service

discard() {
  systemctl stop "$private" 2>/dev/null || :
  systemctl reset-failed "$private" 2>/dev/null || :
  if [ -e "$COPY" ]; then as_user "$ACCOUNT" rm -rf "$COPY"; fi
}

# Changes into the copy, in which no other user can change a name.
enter_copy() {
  enter "$COPY"
  if is_root "$ACCOUNT"; then require_own; fi
}

# in_copy COMMAND...
in_copy() (enter_copy; as_user "$ACCOUNT" "$@")

# read_data FILE
read_data() {
  if ! is_root "$ACCOUNT"; then as_user "$ACCOUNT" cat "$1"; return; fi
  read_file "$1" || { echo "$1 cannot be read, or is a link that another user than root can change" >&2; exit 1; }
}

# copy_files_as_root FOLDER FILE...: FOLDER is within the copy.
copy_files_as_root() (
  enter_copy
  umask 077
  mkdir -p "$1"
  cd "$1"
  shift
  for data_file; do
    if [ -f "$data_file" ]; then read_data "$data_file" >"./${data_file##*/}"; fi
  done
)

# The database first: etcd can only apply a log that is not behind it.
copy() {
  discard
  # shellcheck disable=SC2046
  set -- $(du -skc "$MEMBER/snap" "$WAL" | tail -n 1) $(df --output=avail -k "$DATA" | tail -n 1)
  if [ "$3" -lt $(($1 + 262144)) ]; then echo "a copy of the data needs $(($1 / 1024 + 256)) MiB in $DATA" >&2; exit 1; fi
  as_user "$ACCOUNT" mkdir -m 700 "$COPY"
  if is_root "$ACCOUNT"; then
    copy_files_as_root member/snap "$MEMBER"/snap/*
    copy_files_as_root member/wal "$WAL"/*.wal
  else
    in_copy sh -ec 'umask 077; mkdir -p member/wal; cp -R "$1/snap" member; cp "$2"/*.wal member/wal' sh "$MEMBER" "$WAL"
  fi
}

# drop_later_snapshots INDEX: deletes from the copy the raft snapshots after that entry, and prints their names. With an earlier
# snapshot, etcd applies the log to a database that is behind them.
drop_later_snapshots() {
  systemctl reset-failed "$private" 2>/dev/null || :
  in_copy sh -ec 'for file in member/snap/????????????????-????????????????.snap; do
    index=${file##*-}
    if [ -f "$file" ] && [ $((0x${index%.snap})) -gt "$1" ]; then rm "$file"; echo "$file"; fi
  done' sh "$1"
}

# replay LENGTH RECORD [QUERY]: ends the log with a record that commits all entries, and has etcd apply them. It has no certificates
# and no port, so it cannot meet other members or clients. A short election timeout saves a wait for itself. Prints what
# the function QUERY prints while etcd runs, and then the size of the database.
replay() {
  in_copy sh -ec 'for wal in member/wal/*.wal; do :; done; truncate -s "$1" "$wal"; echo "$2" | base64 -d >>"$wal"' sh "$1" "$2"
  # systemd follows the path again, so the unit makes sure that it is in the same folder.
  folder_id=$(in_copy stat -c %d:%i .)
  start='[ "$$(stat -c %d:%i .)" = "$$0" ] && exec env -i NOTIFY_SOCKET="$$NOTIFY_SOCKET" "$$@"'
  if ! systemd-run --quiet --unit "$private" -p Type=notify -p User="$ACCOUNT" -p WorkingDirectory="$COPY" \
    -p TimeoutStartSec="$LIMIT" -p RuntimeMaxSec=60 "$(command -v env)" sh -c "$start" "$folder_id" \
    "$ETCD" --data-dir . --force-new-cluster ${LOGGER:+--logger "$LOGGER"} --quota-backend-bytes "$QUOTA" \
    --heartbeat-interval 10 --election-timeout 100 \
    --listen-peer-urls unix://peer:0 --listen-client-urls unix://client:0 --advertise-client-urls unix://client:0 2>/dev/null; then
    echo "etcd does not start with a copy of the data; \`journalctl -u $private\` says why" >&2
    exit 1
  fi
  "${3:-:}"
  systemctl stop "$private"
  # The copy stays until the restore has used it, and leaves more room without its log.
  in_copy sh -ec 'rm -rf member/wal; stat -c %s member/snap/db'
}

# Prints the revision and the number of keys. With authentication, etcd refuses that, and nothing is printed.
count_keys() {
  in_copy env -i "${ETCD}ctl" --endpoints unix://client:0 get '' --prefix --keys-only --limit 1 -w fields 2>/dev/null |
    sed -n -e 's/^"Revision" : //p' -e 's/^"Count" : //p' || :
}

# compressed FUNCTION: prints the function's output through gzip, and fails if either of the two does.
compressed() {
  { sender_status=$({ { "$1"; echo "$?" >&3; } | gzip -1 >&4; } 3>&1); } 4>&1
  [ "$sender_status" = 0 ]
}

send() { in_copy cat member/snap/db; }
database_size() { if [ -e "$MEMBER/snap/db" ]; then as_user "$ACCOUNT" stat -c %s "$MEMBER/snap/db"; else echo 0; fi; }
send_database() { read_data "$MEMBER/snap/db"; }

# Prints the revision in the database of a stopped member. It only reads.
revision() {
  tool=${ETCD}utl
  if [ ! -e "$tool" ]; then tool=${ETCD}ctl; fi
  as_user "$ACCOUNT" timeout "$LIMIT" "$tool" snapshot status "$MEMBER/snap/db" -w fields 2>/dev/null | sed -n 's/^"Revision" : //p'
}
