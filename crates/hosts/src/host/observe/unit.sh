# shellcheck shell=sh
# inputs: ADOPTED BACKUP_JOB BACKUP_UNIT CHECKED CONFIG LAYOUT1_MARK MARK MARKS_UNIT PROPERTIES UNIT UNIT_FILE
# Facts about systemd and the member's unit.

# What `read_units` finds. The variables stay empty on a host without systemd.
pid='' active_state='' freezer_state='' ready_since=0 backup_timer_properties=''

# Whether etcd-ha wrote the unit file. MARK is usually its first line, which saves a process.
has_our_unit() {
  { IFS= read -r unit_header <"$UNIT_FILE"; } 2>/dev/null || return 1
  [ "$unit_header" = "$MARK" ] || grep -qxF "$MARK" "$UNIT_FILE"
}

# Reports what could keep a member from being installed. That takes several processes, so it is skipped on a host that has our unit,
# or that the controller has CHECKED before. Sets `is_unit_installed`.
report_installation_obstacles() {
  is_unit_installed=
  if [ -f "$UNIT_FILE" ] && { [ -z "$ADOPTED" ] || has_our_unit; }; then
    is_unit_installed=yes
    # A package of etcd may have been installed after our unit.
    if [ -e "/usr/lib/systemd/system/$UNIT" ] || [ -e "/lib/systemd/system/$UNIT" ]; then packages; fi
  elif [ -n "$CHECKED" ]; then
    v checked before
  else
    v systemd "$(systemctl --version)"
    sed -n 's/^[^ ]* \([^ ]*\) [^ ]* [^ ]*noexec.*/noexec \1/p' /proc/self/mounts 2>/dev/null || :
    packages
    report_missing_sandbox
  fi
}

# Reports a container in which systemd cannot hide files from services. It would start no unit that asks for that.
report_missing_sandbox() {
  if [ ! -e /run/systemd/container ]; then return 0; fi
  namespace_failure=226 trial_status=0
  systemd-run --quiet --wait --collect -p ProtectSystem=strict true >/dev/null 2>&1 </dev/null || trial_status=$?
  if [ "$trial_status" = "$namespace_failure" ]; then v hides-nothing yes; fi
}

# Reports the members of other clusters that etcd-ha has set up on this host, if they run or are enabled.
report_neighbours() {
  for neighbour_file in /etc/systemd/system/*etcd*.service; do
    if [ "$neighbour_file" = "$UNIT_FILE" ] || [ ! -f "$neighbour_file" ]; then continue; fi
    read -r neighbour_header <"$neighbour_file" || continue
    if [ "$neighbour_header" != "$MARK" ] && [ "$neighbour_header" != "$LAYOUT1_MARK" ]; then continue; fi
    neighbour=${neighbour_file##*/}
    case $(systemctl show "$neighbour" -p ActiveState,UnitFileState) in
      *=active*) v neighbour "$neighbour runs";;
      *=enabled*) v neighbour "$neighbour down";;
    esac
  done
}

# has_process GROUP: whether that control group has a process, or a group below it has one.
has_process() {
  for process_list in "$1"/cgroup.procs "$1"/*/cgroup.procs; do
    if [ -r "$process_list" ] && read -r _ 2>/dev/null <"$process_list"; then return 0; fi
  done
  return 1
}

# Reports the services that have processes. Their control groups tell that without a call of systemctl.
report_running_services() {
  for slice in /sys/fs/cgroup/system.slice /sys/fs/cgroup/systemd/system.slice; do
    for service_group in "$slice"/*.service "$slice"/*.slice/*.service; do
      # systemd 239 also keeps the groups of services that have ended.
      if has_process "$service_group"; then v running-service "${service_group##*/}"; fi
    done
  done
}

# Reports the drop-ins that give the unit another command.
report_replaced_command() {
  for drop_in in "$UNIT_FILE".d/*.conf /run/systemd/system/"$UNIT".d/*.conf /usr/lib/systemd/system/"$UNIT".d/*.conf; do
    if [ "$drop_in" = "$BOOT_DROP_IN" ]; then continue; fi
    if [ -f "$drop_in" ] && grep -q '^ExecStart=.' "$drop_in"; then v replaces "$drop_in"; fi
  done
}

# parse_member_properties LINE...: sets `pid`, `active_state`, `sub_state`, `freezer_state`, `restart_count` and `ready_since` from
# the lines of `systemctl show`. The last one is when the unit last became ready, in microseconds since the boot.
parse_member_properties() {
  pid=0 active_state='' sub_state='' freezer_state='' restart_count=0 ready_since=0
  for property; do
    case $property in
      MainPID=*) pid=${property#*=};;
      ActiveState=*) active_state=${property#*=};;
      SubState=*) sub_state=${property#*=};;
      FreezerState=*) freezer_state=${property#*=};;
      NRestarts=*) restart_count=${property#*=};;
      ActiveEnterTimestampMonotonic=*) ready_since=${property#*=};;
    esac
  done
}

has_main_process() { [ "$pid" -gt 0 ] 2>/dev/null; }

# show_units MEMBER_UNIT OTHER_UNIT...: asks systemd once. Sets `member_properties`, and `other_properties` for the other units.
show_units() {
  all_properties=$(exec systemctl show "$@" -p "$PROPERTIES" 2>/dev/null) || all_properties=
  # An empty line separates the units.
  member_properties=${all_properties%%"$NEWLINE$NEWLINE"*}
  case $all_properties in *"$NEWLINE$NEWLINE"*) other_properties=${all_properties#*"$NEWLINE$NEWLINE"};; esac
  with_lines "$member_properties" parse_member_properties
}

# Sets `member_environment` to the variables of the unit's main process, if it has one that this user may read. Fails if the caller
# should ask again: systemd has not executed etcd yet, or has not noticed yet that the process has ended.
read_member_environment() {
  member_environment='' main_process_name=''
  if ! has_main_process; then return 0; fi
  { read -r main_process_name <"/proc/$pid/comm"; } 2>/dev/null || :
  if is_spawning "$main_process_name"; then return 1; fi
  if [ ! -r "/proc/$pid/environ" ]; then return 0; fi
  member_environment=$(exec tr '\0' '\n' 2>/dev/null <"/proc/$pid/environ") || member_environment=
  [ -n "$member_environment" ]
}

# read_units MEMBER_UNIT OTHER_UNIT...: reads the units' properties and the member's environment. If the member's process is just
# beginning or ending, it tries again for half a second, so that both describe the same process.
read_units() {
  other_properties='' retries_left=25
  show_units "$@"
  while ! read_member_environment && [ "$retries_left" -gt 0 ]; do
    sleep 0.02
    retries_left=$((retries_left - 1))
    show_units "$@"
  done
}

# Reports the state of the member's unit, and of the unit that notes time marks for a rewind. The same call of `systemctl` asks for
# the backup timer, and sets `backup_timer_properties`.
report_units() {
  marks_unit_file=${UNIT_FILE%/*}/$MARKS_UNIT
  set -- "$UNIT"
  if [ -d "$BACKUP_JOB" ]; then set -- "$@" "$BACKUP_UNIT.timer"; fi
  if [ -f "$marks_unit_file" ]; then
    set -- "$@" "$MARKS_UNIT"
    queue_file file marks-unit "$marks_unit_file"
  fi
  if [ -e "$BOOT_DROP_IN" ] && [ -r "$BOOT_SCRIPT" ]; then report_first_line boot-check "$BOOT_SCRIPT"; fi
  if [ -e "$BOOT_STATE/proof" ] && [ ! -e "$BOOT_STATE/passed" ]; then v kept-down yes; fi
  read_units "$@"
  backup_timer_properties=${other_properties%%"$NEWLINE$NEWLINE"*}
  if [ -f "$marks_unit_file" ]; then
    marks_properties=${other_properties#*"$NEWLINE$NEWLINE"}
    case $marks_properties in *ActiveState=active*UnitFileState=enabled*) v notes-marks yes;; esac
  fi
  print_section unit printf %s "$member_properties"
}

# Reports a member that was set up with another config folder than the inventory's, if that member has never started.
report_abandoned_setup() {
  if [ -z "$is_unit_installed" ] || [ "$active_state" = active ]; then return 0; fi
  if ! grep -qF "EnvironmentFile=$CONFIG/active/etcd.conf" "$UNIT_FILE"; then never_started; fi
}

# Whether the member has failed, or was restarted by systemd.
has_crashed() { [ "$active_state" = failed ] || [ "$sub_state" = auto-restart ] || [ "${restart_count:-0}" -gt 0 ]; }

# Copies a log without its stack dumps and its messages of the level `info`, which can be longer than all else that a crashing process says.
drop_routine_lines() {
  grep -Ev -e '^[[:space:]]|^$' -e '^\{"level":"info"' -e '^(goroutine [0-9]|created by )' -e '^[^ {]+\(.*\)$' -e '^[a-z0-9]+ +0x[0-9a-f]+$'
}

# Reports the end of the journal if the member has crashed.
report_crash_journal() {
  if ! has_crashed; then return 0; fi
  # A dump of all goroutines has thousands of lines, and its first one names the crash.
  journal_lines=4000
  if [ "$active_state" = active ]; then journal_lines=400; fi
  v journal "$(journalctl -u "$UNIT" -n "$journal_lines" -o cat --no-pager -q 2>/dev/null | drop_routine_lines | tail -n 80 | base64 -w 0)"
}

# Reports a frozen unit whose process has ended. systemd 256 and later can neither thaw nor start it; earlier ones thaw it at its start.
report_unit_that_stays_frozen() {
  # An adopted unit may be active without a main process.
  if [ "$freezer_state" != frozen ] || [ "$active_state" = active ] || has_main_process; then return 0; fi
  systemd_version=$(systemctl --version | sed -n '1s/^systemd \([0-9]*\).*/\1/p')
  if [ "${systemd_version:-0}" -ge 256 ]; then v stays-frozen yes; fi
}

# Reports the drop-ins with which etcd-ha keeps the member from starting.
report_start_blocks() {
  if [ -e "$SWAP_BLOCK" ]; then v start-block swap; fi
  if [ -e "$STOP_BLOCK" ]; then v start-block stop; fi
  if [ -e "$RETIRED" ]; then
    v retired "$RETIRED"
    if is_retired_by destroy; then v destroyed yes; fi
  fi
}
