# shellcheck shell=sh disable=SC2164,SC2016
# inputs: ACCOUNT COPY DATA ETCD LIMIT LOGGER MEMBER QUOTA UNIT WAL
# Turns a copy of a member's data, in the folder COPY, into a snapshot. The member and its own files are not touched.
cd /
private=${UNIT%.service}-salvage.service

discard() {
  systemctl stop "$private" 2>/dev/null || :
  systemctl reset-failed "$private" 2>/dev/null || :
  if [ -e "$COPY" ]; then as_user "$ACCOUNT" rm -rf "$COPY"; fi
}

# The database first: etcd can only apply a log that is not behind it.
copy() {
  discard
  # shellcheck disable=SC2046
  set -- $(du -skc "$MEMBER/snap" "$WAL" | tail -n 1) $(df --output=avail -k "$DATA" | tail -n 1)
  if [ "$3" -lt $(($1 + 262144)) ]; then echo "a copy of the data needs $(($1 / 1024 + 256)) MiB in $DATA" >&2; exit 1; fi
  as_user "$ACCOUNT" sh -ec 'umask 077; mkdir -p "$1/member/wal"; cp -R "$2/snap" "$1/member"; cp "$3"/*.wal "$1/member/wal"' \
    sh "$COPY" "$MEMBER" "$WAL"
}

# replay LENGTH RECORD: ends the log with a record that commits all entries, and has etcd apply them. It has no certificates
# and no port, so it cannot meet other members or clients. Prints the size of the database.
replay() {
  as_user "$ACCOUNT" sh -ec 'for wal in "$1"/member/wal/*.wal; do :; done; truncate -s "$2" "$wal"; echo "$3" | base64 -d >>"$wal"' \
    sh "$COPY" "$1" "$2"
  if ! systemd-run --quiet --unit "$private" -p Type=notify -p User="$ACCOUNT" -p WorkingDirectory="$COPY" \
    -p TimeoutStartSec="$LIMIT" -p RuntimeMaxSec=60 "$(command -v env)" sh -c 'exec env -i NOTIFY_SOCKET="$$NOTIFY_SOCKET" "$$@"' sh \
    "$ETCD" --data-dir "$COPY" --force-new-cluster ${LOGGER:+--logger "$LOGGER"} --quota-backend-bytes "$QUOTA" \
    --listen-peer-urls unix://peer:0 --listen-client-urls unix://client:0 --advertise-client-urls unix://client:0 2>/dev/null; then
    echo "etcd does not start with a copy of the data; \`journalctl -u $private\` says why" >&2
    exit 1
  fi
  systemctl stop "$private"
  as_user "$ACCOUNT" stat -c %s "$COPY/member/snap/db"
}

send() { as_user "$ACCOUNT" cat "$COPY/member/snap/db"; }
database_size() { if [ -e "$MEMBER/snap/db" ]; then as_user "$ACCOUNT" stat -c %s "$MEMBER/snap/db"; else echo 0; fi; }
send_database() { as_user "$ACCOUNT" cat "$MEMBER/snap/db"; }

# Prints the revision in the database of a stopped member. It only reads.
revision() {
  tool=${ETCD}utl
  if [ ! -e "$tool" ]; then tool=${ETCD}ctl; fi
  as_user "$ACCOUNT" timeout "$LIMIT" "$tool" snapshot status "$MEMBER/snap/db" -w fields 2>/dev/null | sed -n 's/^"Revision" : //p'
}
