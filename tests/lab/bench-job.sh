# shellcheck shell=bash
# `bench job`, which tests/lab/bench includes.

# fill_folders COUNT: gives each member so many copies of one real backup, from earlier days.
fill_folders() {
  local node
  for node in node01 node02 node03; do
    tests/lab/lab exec "$node" sh -ec "
      cd /var/backups/etcd
      if [ ! -e /root/sample.json ]; then cp \$(ls *.db | head -n 1) /root/sample.db; cp \$(ls *.json | head -n 1) /root/sample.json; fi
      find . -type f -delete
      for days in \$(seq $1); do
        name=bench-\$(date -u -d -\${days}days +%Y%m%dT%H%M%SZ)-$node
        cp /root/sample.db \$name.db
        sed \"s/\\\"file\\\": .*/\\\"file\\\": \\\"\$name.db\\\",/\" /root/sample.json >\$name.json
      done"
  done
}

# Runs a round on all members, and prints the CPU seconds of the most expensive job, which is the one that takes the backup.
cpu_of_round() {
  local node
  for node in node01 node02 node03; do
    tests/lab/lab exec "$node" bash -c 'TIMEFORMAT="%U %S"; time sh /etc/etcd/backup-job/run.sh >/dev/null 2>&1' 2>&1 &
  done | awk '$1 + $2 > most { most = $1 + $2 } END { print most }'
}

job() {
  local ours theirs kept released=${BENCH_RELEASED:?names the etcd-ha to compare with}
  cluster 3
  cp "$WORK/bench.yaml" "$WORK/plain.yaml"
  for kept in 10 100; do
    ours=() theirs=()
    { cat "$WORK/plain.yaml"; echo "backup: { schedule: '2099-01-01', keep: { last: 5, hourly: 5, daily: $kept } }"; } >"$WORK/bench.yaml"
    took ha deploy >/dev/null
    # After three rounds, each member has a backup.
    for _ in 1 2 3; do cpu_of_round >/dev/null; done
    for _ in $(seq "$1"); do fill_folders "$kept"; ours+=("$(cpu_of_round)"); done
    took "$released" deploy -i "$WORK/bench.yaml" >/dev/null
    for _ in $(seq "$1"); do fill_folders "$kept"; theirs+=("$(cpu_of_round)"); done
    row "CPU of a round, $kept kept backups" "${ours[@]}" -- "${theirs[@]}"
  done
}
