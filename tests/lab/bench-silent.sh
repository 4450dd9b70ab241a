# shellcheck shell=bash
# `bench silent`: what silent hosts cost each command, with a tiny database. `bench` sources this file.

# time_command ROW EXIT_CODE ARG...: notes the time of a command that has to end with this code.
time_command() {
  local row=$1 expected=$2 begun=$EPOCHREALTIME code=0
  shift 2
  measured_ha "$@" >"$WORK/out" </dev/null || code=$?
  awk -v row="$row" -v begun="$begun" -v now="$EPOCHREALTIME" 'BEGIN { printf "%s\t%.2f\n", row, now - begun }' >>"$WORK/times"
  if [ -n "${BENCH_SHOW:-}" ] || [ "$code" != "$expected" ]; then echo "== $row: exit $code"; cat "$WORK/out"; fi
  [ "$code" = "$expected" ]
}

print_times() {
  local row times
  while IFS= read -r row; do
    mapfile -t times < <(awk -F '\t' -v row="$row" '$1 == row { print $2 }' "$WORK/times")
    printf '%-34s %s (%s)\n' "$row" "$(median "${times[@]}")" "${times[*]}"
  done < <(awk -F '\t' '!seen[$1]++ { print $1 }' "$WORK/times")
}

# The commands that can do nothing about the silent node03.
time_other_commands() {
  time_command "health, one dead" 3 health
  time_command "history, one dead" 1 history
  time_command "logs, one dead" 1 logs -n 1
  time_command "usage, one dead" 0 usage
  time_command "lock status, one dead" 1 lock status
  time_command "backup list, one dead" 0 backup list
  time_command "undelete, one dead" 0 undelete
  time_command "certs verify, one dead" 1 certs verify
  time_command "check, one dead" 1 check
  time_command "plan, one dead" 1 plan
  time_command "deploy, one dead" 1 deploy
  time_command "restart, one dead" 1 restart
  time_command "maintain, one dead" 4 maintain
  time_command "repair, one dead" 3 repair --yes
  time_command "remove --dry-run, one dead" 0 remove node03 --dry-run
}

silent_round() {
  rm -rf "$WORK/backups" "$WORK/state"
  cluster 5
  time_command "status, all up" 0 status
  time_command "explain, all up" 0 explain
  lose_host node03; sleep 4
  time_command "status, one dead" 3 status
  time_command "explain, one dead" 3 explain
  time_command "backup, one dead" 0 backup --to "$WORK/backups"
  if [ -n "${BENCH_OTHERS:-}" ]; then time_other_commands; fi
  time_command "replace --with" 0 replace node03 --with "node04=10.19.$LAB_ID.58" --yes
  lose_host node02; lose_host node04; sleep 4
  time_command "status, two dead" 3 status
  time_command "explain, two dead" 3 explain
  time_command "recover --without" 0 recover --without node02,node04 --yes-restore bench
  time_command "status after the recovery" 0 status
  lose_host node01
  inventory 5 | sed '/name: node0[1-4]/d' >"$WORK/bench.yaml"
  time_command "restore onto a new host" 0 restore "$WORK"/backups/*.db --yes-restore bench
}

silent() {
  for _ in $(seq "$1"); do silent_round; done
  print_times
}
