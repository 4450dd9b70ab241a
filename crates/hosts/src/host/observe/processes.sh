# shellcheck shell=sh disable=SC3013
# inputs: ADOPTED CONFIG DATA IS_POD LOGS UNIT WATCH_SECONDS
# Facts about the member's process, and about other processes of etcd. `report_units` must have run.

# Starts a countdown of WATCH_SECONDS, which the member's process has to outlive. The observation takes place meanwhile.
begin_watch() {
  if [ -z "$WATCH_SECONDS" ]; then return 0; fi
  sleep "$WATCH_SECONDS" &
  # Wait for the countdown even after a failure: the controller assumes that it has ended.
  trap wait EXIT
}

# Waits for the countdown of `begin_watch`. Exits if the observed process has ended since, which makes the facts outdated.
require_process_after_watch() {
  if [ -z "$WATCH_SECONDS" ]; then return 0; fi
  wait
  # `pid` is the process that the observation has found, if any.
  if ! has_main_process; then return 0; fi
  # A process that has ended keeps its folder until systemd collects it, but not this link.
  if [ ! -e "/proc/$pid/exe" ]; then exit 1; fi
}

# Reports the counters by which the controller tells a slow member from a stuck one.
report_member_progress() {
  if ! has_main_process; then return 0; fi
  if [ "$active_state" = activating ]; then v work "$(work)"; fi
  report_incoming_snapshot
}

# report_variables NAME=VALUE...: reports the generation and etcd's options in an environment. Passwords stay out of sudo's log.
report_variables() {
  for assignment; do
    case ${assignment%%=*} in
      HA_GENERATION) v generation "${assignment#*=}";;
      ETCD_*PASSWORD*) output_logged || v variable "$assignment";;
      ETCD_*) v variable "$assignment";;
    esac
  done
}

# Whether the unit's main process was started with the files of etcd-ha, which set HA_GENERATION.
runs_our_generation() {
  case $member_environment in *HA_GENERATION=*) return 0;; esac
  return 1
}

# has_deleted_database_open /proc/PID: whether that process has a deleted file open that had the path of the member's database.
has_deleted_database_open() {
  # In a container, the same path names another file.
  [ "$1/root" -ef / ] || return 1
  for descriptor in "$1"/fd/*; do
    if [ -f "$descriptor" ] && [ "$(readlink "$descriptor")" = "$(realpath -m "$DATA")/member/snap/db (deleted)" ]; then return 0; fi
  done
  return 1
}

# has_database_open /proc/PID: whether that process has the member's database open, even if the file was deleted.
has_database_open() {
  if [ ! -e "$DATA/member/snap/db" ]; then
    has_deleted_database_open "$1"
    return
  fi
  for descriptor in "$1"/fd/*; do
    if [ "$descriptor" -ef "$DATA/member/snap/db" ]; then return 0; fi
  done
  return 1
}

# Sets `adopted_pid` to the etcd that uses the member's database and was not started by etcd-ha. Fails if there is none.
# The unit does not tell: its main process may be a script, and etcd may belong to no unit.
find_adopted_process() {
  for candidate in /proc/[0-9]*; do
    { read -r candidate_name <"$candidate/comm"; } 2>/dev/null || continue
    case $candidate_name in *etcd*) ;; *) continue;; esac
    if has_database_open "$candidate" && ! grep -qa HA_GENERATION= "$candidate/environ"; then
      adopted_pid=${candidate#/proc/}
      return 0
    fi
  done
  return 1
}

# For an adopted member before its takeover, reports how its process was started, and how its unit would start one.
report_adopted_member() {
  adopted_pid=
  if [ -n "$IS_POD" ]; then report_static_pod; fi
  if [ -n "$adopted_pid" ] || [ -z "$ADOPTED" ] || runs_our_generation; then return 0; fi
  start_facts=
  if find_adopted_process; then start_facts=$(started "$adopted_pid") 2>/dev/null || start_facts=; fi
  if [ -n "$start_facts" ] && ! has_our_unit; then configured "$UNIT" "$DATA" | sed 's/^started-/next-start-/' || :; fi
  if [ -z "$start_facts" ] && ! has_our_unit; then start_facts=$(configured "$UNIT" "$DATA") || start_facts=; fi
  if [ -z "$start_facts" ]; then return 0; fi
  printf '%s\n' "$start_facts"
  # shellcheck disable=SC2086
  shared_logs $LOGS
}

# Sets `lock_holders` to the IDs of the processes that lock a file with the database's inode number, each followed by a space.
# A file on another disk can have the same number.
find_lock_holders() {
  lock_holders=
  if [ ! -e "$DATA/member/snap/db" ]; then return 0; fi
  database_inode=$(stat -c %i "$DATA/member/snap/db" 2>/dev/null) || return 0
  lock_holders=$(sed -n "s/.* FLOCK .* \([0-9]*\) [^ ]*:$database_inode .*/\1/p" /proc/locks 2>/dev/null | tr '\n' ' ') || :
}

# is_lock_holder PID: whether `find_lock_holders` has found that process.
is_lock_holder() {
  case " $lock_holders" in *" $1 "*) return 0;; esac
  return 1
}

# is_in_member_unit PID: whether any hierarchy of control groups has the process in the member's unit.
is_in_member_unit() {
  while IFS=: read -r _ _ group_path; do
    case $group_path/ in */"$UNIT"/*) return 0;; esac
  done <"/proc/$1/cgroup"
  return 1
} 2>/dev/null

# print_main_if_main_process PID: a process that was started over SSH or by cron is in the control group of that service, too.
print_main_if_main_process() {
  case $control_group in *.service) ;; *) return 0;; esac
  if [ "$(systemctl show -p MainPID "${control_group##*/}" 2>/dev/null)" = "MainPID=$1" ]; then echo main; fi
}

# report_if_other_etcd PID: reports a process outside the member's unit that has the member's database open. While the member has no
# process, it also reports any other process that is called `etcd`.
report_if_other_etcd() {
  if [ "$1" = "$pid" ]; then return 0; fi
  process_name=''
  { read -r process_name <"/proc/$1/comm"; } 2>/dev/null || :
  # Whatever the name of its program, etcd locks its database.
  if [ "$process_name" != etcd ] && ! is_lock_holder "$1"; then return 0; fi
  # The unit's main process may be a script, and systemd may have started the member meanwhile.
  if is_in_member_unit "$1"; then return 0; fi
  find_control_group "$1"
  if has_database_open "/proc/$1"; then
    v other-etcd "$1|data|$(print_main_if_main_process "$1")|$control_group"
  elif [ "$process_name" = etcd ] && [ "$pid" = 0 ]; then
    v other-etcd "$1||$(print_main_if_main_process "$1")|$control_group"
  fi
}

# Reports if another unit file than ours has started the main process, and that does not use the member's database.
report_stranger() {
  if [ "$pid" = 0 ] || [ ! -e "$CONFIG/active" ] || runs_our_generation; then return 0; fi
  if [ -r "/proc/$pid/fd" ] && ! has_database_open "/proc/$pid"; then v runtime-stranger yes; fi
}

# Reports other processes of etcd while the member is down or starting. A start waits for the database's lock without a message.
report_other_etcd_processes() {
  if [ "$pid" != 0 ] && [ "$active_state" != activating ]; then return 0; fi
  find_lock_holders
  for process in /proc/[0-9]*; do report_if_other_etcd "${process#/proc/}"; done
}
