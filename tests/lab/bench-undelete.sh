# shellcheck shell=bash disable=SC2034
# The benchmarks of `undelete` and `put-back`. `bench` sources this file.

write_config() {
  local n value; value=$(head -c 750 /dev/urandom | base64 -w0)
  for n in $(seq 10); do { echo; seq -f "put /config/$n/%g $value" 100; printf '\n\n'; } | ctl txn >/dev/null; done
}
# accident: checks that all keys were there, and sets ACCIDENT to the revision of their deletion.
accident() {
  ctl del /config/ --prefix -w fields >"$WORK/deleted"
  grep -qx '"Deleted" : 1000' "$WORK/deleted"
  ACCIDENT=$(sed -n 's/^"Revision" : //p' "$WORK/deleted")
}
compacted_accident() {
  accident
  ctl put later x >/dev/null
  ctl --command-timeout 5m compact --physical $((ACCIDENT + 1)) >/dev/null
  rm -rf "$WORK"/state/etcd-ha/bench/{wal,bases} "$WORK/rewound"
}

# The client of `--probe` holds the lock, so this writer is etcdctl, with its own time limit and without a retry.
count_write() { if ctl put writer x &>/dev/null; then echo "ok $EPOCHREALTIME" >>"$WORK/writes"; else echo >>"$WORK/failures"; fi; sleep 0.1; }
undelete_beside_writer() {
  : >"$WORK/failures"
  repeat count_write
  sleep 1
  took own_peak undelete /config/ --yes >/dev/null
  stop_repeating
  cat "$WORK/out"
  echo "a writer: $(wc -l <"$WORK/writes") writes, $(wc -l <"$WORK/failures") failed, longest gap $(longest_gap) s;" \
    "peak memory of undelete: $(($(tail -n 1 "$WORK/peaks") / 1024)) MiB"
}

three_commands() {
  local BINARY=${BENCH_RELEASED:-$BINARY}
  ha backup timeline --prefix /config/ && ha backup rewind --before-revision "$ACCIDENT" --to "$WORK/rewound" &&
    ha backup put-back "$WORK"/rewound/*.db --prefix /config/
}
undelete() {
  local ours=() theirs=()
  cluster_with_log
  write_config
  for _ in $(seq "$1"); do
    compacted_accident; ours+=("$(took ha undelete /config/ --yes)")
    compacted_accident; theirs+=("$(took three_commands)")
  done
  row "undelete, compacted" "${ours[@]}" -- "${theirs[@]}"
  compacted_accident
  undelete_beside_writer
}

by_etcdctl() {
  local part
  ctl get /config/ --prefix --rev $((ACCIDENT - 1)) | paste -d ' ' - - | sed 's/^/put /' | split -l 128 - "$WORK/part-"
  for part in "$WORK"/part-*; do { echo; cat "$part"; printf '\n\n'; } | ctl txn || return; done
}
recent() {
  local ours=() theirs=() kind ENDPOINTS=10.19.$LAB_ID.55:2379
  large_host
  took ha deploy >/dev/null
  write_config
  objects "${BENCH_KEYS:-1000000}"
  echo "$(($(status_field DBSize) / 1000000)) MB"
  for _ in $(seq "$1"); do
    accident; ours+=("$(took ha undelete /config/ --yes)")
    if grep snapshot "$WORK/out"; then exit 1; fi
    accident; theirs+=("$(took by_etcdctl)")
  done
  row "undelete, not compacted" "${ours[@]}" -- "${theirs[@]}"
  accident
  undelete_beside_writer

  ours=() theirs=()
  took ha backup --to "$WORK/backups" >/dev/null
  for _ in $(seq "$1"); do
    for kind in pods replicasets deployments statefulsets secrets; do ctl del --prefix "/registry/$kind/team-1/" >/dev/null; done
    theirs+=("$(took ha backup verify "$WORK"/backups/*.db)")
    ours+=("$(took own_peak backup put-back "$WORK"/backups/*.db --namespace team-1)")
    grep -q '^put back [1-9]' "$WORK/out" || { cat "$WORK/out" >&2; exit 1; }
  done
  row "put-back of a namespace" "${ours[@]}" -- "${theirs[@]}"
  echo "$(tail -n 1 "$WORK/out"); peak memory: $(($(tail -n 1 "$WORK/peaks") / 1024)) MiB"
}
