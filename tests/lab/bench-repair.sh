# shellcheck shell=bash disable=SC2034
# The benchmark of `repair`. `bench` sources this file.

# In each state, a cluster of three members accepts no writes. node03 is intact, and was the leader.
REPAIR_STATES=${BENCH_STATES:-two-frozen two-hung two-stopped dead-and-failed wiped-and-stopped full}

# break_cluster STATE
break_cluster() {
  case $1 in
    two-frozen) tests/lab/break node01 freeze; tests/lab/break node02 freeze;;
    two-hung) tests/lab/break node01 hang; tests/lab/break node02 hang;;
    two-stopped) tests/lab/break node01 stop; tests/lab/break node02 stop;;
    dead-and-failed) lose_host node01; tests/lab/break node02 fail;;
    wiped-and-stopped) tests/lab/break node01 stop delete-data; tests/lab/break node02 stop;;
    full) while head -c 1000000 /dev/zero | ctl put filler &>/dev/null; do sleep 0.1; done;;
    *) echo "bench: \`$1\` is no state" >&2; exit 2;;
  esac
}

# repair_by_script STATE: the shortest repair for someone who knows the fault, and checks nothing.
repair_by_script() {
  case $1 in
    two-frozen) run_on_first_two 'systemctl kill -s CONT etcd';;
    two-hung) run_on_first_two 'systemctl kill -s KILL etcd; systemctl restart etcd';;
    two-stopped) run_on_first_two 'systemctl start etcd';;
    dead-and-failed|wiped-and-stopped) tests/lab/lab sh node02 systemctl start etcd;;
    full) ctl compact --physical "$(status_field Revision)" && ctl defrag --cluster && ctl alarm disarm;;
  esac
}

# run_on_first_two SCRIPT: over ssh, on both hosts at once.
run_on_first_two() {
  tests/lab/lab sh node01 "$1" &
  tests/lab/lab sh node02 "$1" && wait $!
}

# Beside a dead host, `repair` brings the writes back, and then exits with 3.
repair_by_program() { ha repair --yes || [ $? = 3 ]; }

# A write that waits for a leader succeeds as soon as there is one, so the time limit does not round the result.
try_write() { ctl --command-timeout=500ms put probe x &>/dev/null; }

wait_for_write() {
  local deadline=$((EPOCHSECONDS + 300))
  until try_write; do
    if [ "$EPOCHSECONDS" -ge $deadline ]; then echo "bench: no write was accepted"; cat "$WORK/repair-output"; return 1; fi
    sleep 0.02
  done
}

# time_first_write STATE FUNCTION: breaks a healthy cluster, and sets FIRST_WRITE to the seconds from the function's start to the
# first accepted write. The cluster is healthy again afterwards.
time_first_write() {
  local state=$1 repair_function=$2 node03_id repair_pid
  node03_id=$(ctl member list | awk -F ', ' '$3 == "node03" { print $1 }')
  ENDPOINTS='' ctl move-leader "$node03_id" >/dev/null
  break_cluster "$state"
  # By then, the leader has stepped down, and the connections to silent peers have timed out.
  sleep 6
  if try_write; then echo "bench: the cluster accepts writes in the state $state" >&2; exit 1; fi

  "$repair_function" "$state" >"$WORK/repair-output" 2>&1 </dev/null &
  repair_pid=$!
  FIRST_WRITE=$(took wait_for_write)
  wait "$repair_pid" || { cat "$WORK/repair-output" >&2; exit 1; }

  bring_back node01
  took ha repair --yes >/dev/null
}

repair() {
  local rounds=$1 state ours theirs all_ours=() ratios ARCHIVE ENDPOINTS=10.19.$LAB_ID.57:2379
  ARCHIVE=$(echo "$(tests/lab/releases)/v$VERSION"/*.tar.gz)
  fresh 3
  tar -xzf "$ARCHIVE" -C "$WORK" --strip-components=1
  inventory 3 | sed "s/^etcd:.*/etcd: { version: $VERSION, settings: { quota-backend-bytes: 16MiB } }\nauto_maintain: false/" >"$WORK/bench.yaml"
  took ha deploy >/dev/null
  for state in $REPAIR_STATES; do
    ours=() theirs=()
    for _ in $(seq "$rounds"); do
      time_first_write "$state" repair_by_script; theirs+=("$FIRST_WRITE")
      time_first_write "$state" repair_by_program; ours+=("$FIRST_WRITE")
    done
    row "$state" "${ours[@]}" -- "${theirs[@]}" | tee -a "$WORK/rows"
    all_ours+=("${ours[@]}")
  done
  # `median` would take the lower one of the two ratios in the middle.
  ratios=$(awk '{ print $NF }' "$WORK/rows" | sort -n)
  awk '{ ratio[NR] = $1 } END { printf "median of the ratios: %.2f\n", (ratio[int((NR + 1) / 2)] + ratio[int(NR / 2) + 1]) / 2 }' <<<"$ratios"
  echo "slowest run of etcd-ha: $(highest "${all_ours[@]}") s"
}
