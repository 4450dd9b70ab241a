# shellcheck shell=bash
# The rows of `bench backup` for `backup.compress`. tests/lab/bench includes this file.

# set_backup_keys KEYS: replaces the inventory's section `backup`.
set_backup_keys() { sed -i '/^backup:/d' "$WORK/bench.yaml"; echo "backup: { $1 }" >>"$WORK/bench.yaml"; }

backup_by_etcdctl_and_gzip() { backup_by_etcdctl; gzip -1 "$WORK/backups/by-hand"; }

compressed_backups() {
  local ours=() theirs=()
  set_backup_keys "compress: true"
  for _ in $(seq "$1"); do
    no_backups
    theirs+=("$(took backup_by_etcdctl_and_gzip)")
    ours+=("$(took own_peak backup --to "$WORK/backups")")
    grep -q 'verified against node0. and node0.' "$WORK/out"
  done
  gzip -t "$WORK"/backups/*.db.gz
  row "verified, compressed backup" "${ours[@]}" -- "${theirs[@]}"
  row "its size in bytes" "$(stat -c %s "$WORK"/backups/*.db.gz)" -- "$(stat -c %s "$WORK/backups/by-hand.gz")"
  set_backup_keys "compress: false"
}

jobs_beside_a_writer() {
  local compress gaps
  for compress in false true; do
    set_backup_keys "schedule: '2099-01-01', keep: 1, compress: $compress"
    took ha deploy >/dev/null
    gaps=() WRITES=0 FAILED=0 RETRIED=0
    for _ in $(seq "$1"); do with_writer gaps on_all 'systemctl start etcd-ha-backup'; done
    printf "a writer during the members' job with compress: %s: longest gap %s (%s); %s writes, %s failed, %s retried\n" "$compress" \
      "$(median "${gaps[@]}")" "${gaps[*]}" "$WRITES" "$FAILED" "$RETRIED"
  done
}

# time_restore FILE: prints the seconds, and deletes what the restore has put aside.
time_restore() {
  sync
  took own_peak restore "$1" --again --no-snapshot --yes-restore bench
  took ha restore --discard-old --yes-restore bench >/dev/null
}

compressed_restores() {
  local ours=() theirs=() compress
  no_backups
  for compress in true false; do
    set_backup_keys "compress: $compress"
    took ha backup --to "$WORK/backups" >/dev/null
  done
  took ha deploy >/dev/null
  for _ in $(seq "$1"); do
    theirs+=("$(time_restore "$WORK"/backups/*.db)")
    ours+=("$(time_restore "$WORK"/backups/*.db.gz)")
  done
  row "restore of a compressed backup" "${ours[@]}" -- "${theirs[@]}"
  echo "peak memory of those backups and restores: $(($(sort -n "$WORK/peaks" | tail -n 1) / 1024)) MiB"
}
