# shellcheck shell=bash
# `bench outage`: how long clients cannot write in a restore and in a recovery, beside the steps of etcd's own manual.

# on_each "NUMBER..." COMMAND...: runs the command for these hosts at once, with the host's number as its last argument.
on_each() {
  local number pids=()
  for number in $1; do "${@:2}" "$number" & pids+=($!); done
  for number in "${pids[@]}"; do wait "$number"; done
}
peer_url() { echo "https://10.19.$LAB_ID.$((54 + $1)):2380"; }
wipe_member() { tests/lab/lab exec "node0$1" sh -c 'systemctl stop etcd; rm -rf /var/lib/etcd/member /root/old-* /root/safe'; }

stage_by_hand() {
  tests/lab/lab sh "node0$1" "cat >/root/snapshot.db &&
    etcdutl snapshot restore /root/snapshot.db --data-dir /var/lib/etcd/new --bump-revision 1000000000 --mark-compacted \
      --name node0$1 --initial-advertise-peer-urls $(peer_url "$1") --initial-cluster-token $TOKEN \
      --initial-cluster node01=$(peer_url 1),node02=$(peer_url 2),node03=$(peer_url 3) &&
    chown -R etcd: /var/lib/etcd/new && rm /root/snapshot.db" <"$SNAPSHOT"
}
stop_by_hand() { tests/lab/lab sh "node0$1" systemctl stop etcd; }
swap_by_hand() {
  tests/lab/lab sh "node0$1" "cd /var/lib/etcd; if [ -d member ]; then mv member /root/old-$TOKEN; fi
    mv new/member . && rmdir new && systemctl start etcd"
}
restore_by_hand() {
  TOKEN=token-$RANDOM
  on_each "1 2 3" stage_by_hand
  on_each "1 2 3" stop_by_hand
  on_each "1 2 3" swap_by_hand
}

# A copy for safety, and then the survivor alone. That gives one voter, and raises no revision.
recover_by_hand() {
  touch "$WORK/one-voter"
  tests/lab/lab sh node01 'systemctl stop etcd && cp -a /var/lib/etcd/member /root/safe && sync -f /root/safe &&
    mkdir -p /run/systemd/system/etcd.service.d &&
    printf "[Service]\nUnsetEnvironment=\nEnvironment=ETCD_FORCE_NEW_CLUSTER=true\n" >/run/systemd/system/etcd.service.d/force.conf &&
    systemctl daemon-reload && timeout 300 systemctl start etcd'
}

# Returns to three voters after a recovery that has left one.
rebuild_cluster() {
  rm "$WORK/one-voter"
  cp "$WORK/all-hosts.yaml" "$WORK/bench.yaml"
  bring_back node02; bring_back node03
  tests/lab/lab exec node01 sh -c 'rm -rf /run/systemd/system/etcd.service.d; systemctl daemon-reload'
  on_each "1 2 3" wipe_member
  took ha restore "$SNAPSHOT" --again --yes-restore bench >/dev/null
  discard_old_data
}
discard_old_data() { took ha restore --discard-old --yes-restore bench >/dev/null; }

write_through_first() { ENDPOINTS=$(addresses 1):2379 ctl --dial-timeout "$1" --command-timeout "$1" put written yes &>/dev/null; }
note_write() {
  if write_through_first 1s; then echo "write $EPOCHREALTIME" >>"$WORK/writes"; fi
  sleep 0.2
}

# time_outage GAPS TIMES COMMAND...: appends the longest time without an accepted write to the list GAPS, and the command's time to TIMES.
time_outage() {
  local -n outage_gaps=$1 command_times=$2
  shift 2
  sync
  echo "start $EPOCHREALTIME" >"$WORK/writes"
  repeat note_write
  command_times+=("$(took "$@")")
  write_through_first 60s
  echo "end $EPOCHREALTIME" >>"$WORK/writes"
  stop_repeating
  sort -k 2 -n -o "$WORK/writes" "$WORK/writes"
  outage_gaps+=("$(longest_gap)")
  if [ -n "${BENCH_SHOW:-}" ] && [ "$1" = measured_ha ]; then cat "$WORK/out"; fi
}

# Runs etcd-ha, notes its peak memory in KiB, and begins each line of its output with the seconds since its start.
measured_ha() {
  local begun=${EPOCHREALTIME/./} line
  /usr/bin/time -a -o "$WORK/memory" -f %M "$BINARY" "$@" -i "$WORK/bench.yaml" 2>&1 | while IFS= read -r line; do
    printf '%6d ms  %s\n' $(((${EPOCHREALTIME/./} - begun) / 1000)) "$line"
  done
}

lose_others() { touch "$WORK/one-voter"; lose_host node02; lose_host node03; }

# cause_loss CASE: destroys what is gone in that case.
cause_loss() {
  case $1 in
    serving) ;;
    lost) on_each "1 2 3" wipe_member;;
    # The survivor needs a moment to miss its leader.
    recover) on_each "2 3" wipe_member; sleep 3;;
    alone) lose_others; sleep 3;;
    # After a reboot, the survivor waits for its quorum, and answers no call.
    rebooted) lose_others; tests/lab/lab exec node01 systemctl restart --no-block etcd; sleep 10;;
    *) echo "bench: BENCH_CASES has serving, lost, recover, alone or rebooted" >&2; exit 2;;
  esac
}

# outage_case CASE ROUNDS
outage_case() {
  local our_gaps=() our_times=() their_gaps=() their_times=() words=(restore "$SNAPSHOT" --again) by_hand=restore_by_hand
  case $1 in
    recover) words=(recover) by_hand=recover_by_hand;;
    alone|rebooted) words=(recover --without 'node02,node03') by_hand=recover_by_hand;;
  esac
  : >"$WORK/memory"
  for _ in $(seq "$2"); do
    if [ -e "$WORK/one-voter" ]; then rebuild_cluster; fi
    cause_loss "$1"
    time_outage our_gaps our_times measured_ha "${words[@]}" --yes-restore bench
    discard_old_data
    rm -rf "$XDG_STATE_HOME"/etcd-ha/bench/{recovered,snapshots}
    if [ -e "$WORK/one-voter" ]; then rebuild_cluster; fi
    cause_loss "$1"
    time_outage their_gaps their_times "$by_hand"
  done
  row "$1: without writes" "${our_gaps[@]}" -- "${their_gaps[@]}"
  row "$1: whole command" "${our_times[@]}" -- "${their_times[@]}"
  echo "$1: the controller's peak memory is $(($(sort -n "$WORK/memory" | tail -n 1) / 1024)) MiB"
}

outage() {
  local default_keys=125000 case
  if [ "${BENCH_LINK:-local}" = slow ]; then default_keys=25000; fi
  fresh 3
  tar -xzf "$ARCHIVE" -C "$WORK" --strip-components=1
  inventory 3 | sed "s|^etcd:.*|etcd: { version: $VERSION, settings: { quota-backend-bytes: 8GiB } }|" >"$WORK/bench.yaml"
  if [ -n "${BENCH_AUTH:-}" ]; then echo "auth: { enabled: true }" >>"$WORK/bench.yaml"; fi
  cp "$WORK/bench.yaml" "$WORK/all-hosts.yaml"
  took ha deploy >/dev/null
  objects "${BENCH_KEYS:-$default_keys}" ${BENCH_RANDOM:+random}
  took ha backup --to "$WORK/backups" >/dev/null
  SNAPSHOT=$(echo "$WORK"/backups/*.db)
  echo "database: $(($(stat -c %s "$SNAPSHOT") / 1000000)) MB, link: ${BENCH_LINK:-local}"
  link
  for case in ${BENCH_CASES:-serving lost recover alone rebooted}; do outage_case "$case" "$1"; done
}
