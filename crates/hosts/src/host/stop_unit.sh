# shellcheck shell=sh
# inputs: UNIT
# Thaws and stops a unit. A frozen process handles no SIGTERM, and on cgroups v1 not even SIGKILL. systemd 256 and later refuse to
# stop a unit that they have frozen, and cannot start it again if its process is killed first.

# thaw_process PID: thaws the control group of that process, if it is frozen.
thaw_process() {
  if ! find_frozen_group "$1"; then return 0; fi
  if [ -e "$frozen_group/cgroup.freeze" ]; then echo 0 >"$frozen_group/cgroup.freeze"; else echo THAWED >"$frozen_group/freezer.state"; fi
}

# thaw_unit: thaws the unit and each of its processes. systemd knows only of a freeze by `systemctl freeze`.
thaw_unit() {
  freezer_properties=$(systemctl show "$UNIT" -p ControlGroup,FreezerState 2>/dev/null) || return 0
  unit_group=
  for freezer_property in $freezer_properties; do
    case $freezer_property in
      ControlGroup=*) unit_group=${freezer_property#*=};;
      # If this fails, so does the caller's next request, with systemd's reason.
      FreezerState=frozen|FreezerState=freezing) timeout 10 systemctl thaw "$UNIT" 2>/dev/null || :;;
    esac
  done
  if [ -z "$unit_group" ]; then return 0; fi
  # The main process may be a script, and the freezer of v1 may have only etcd.
  for process_list in "/sys/fs/cgroup$unit_group/cgroup.procs" "/sys/fs/cgroup/systemd$unit_group/cgroup.procs"; do
    if [ ! -r "$process_list" ]; then continue; fi
    # The group disappears with its last process.
    while read -r unit_pid; do thaw_process "$unit_pid"; done <"$process_list" || :
  done
}

# Whether systemd may accept another request to stop the unit. The freeze of a slice above the unit outlasts `thaw_unit`.
may_accept_stop() {
  case $(systemctl show "$UNIT" -p LoadState,FreezerState) in
    *FreezerState=frozen*) return 1;;
    *LoadState=loaded*) return 0;;
  esac
  return 1
}

# stop_unit: stops the unit, and waits until its process has ended.
stop_unit() { thaw_unit; stop_thawed_unit; }

# Another unit's request to start the unit cancels the stop's job, even if a block then fails that start. So the stop is requested
# again, at most as often as a client can restart during the slowest stop.
stop_thawed_unit() {
  requests_left=300
  until complaint=$(systemctl stop "$UNIT" 2>&1); do
    requests_left=$((requests_left - 1))
    if [ "$requests_left" = 0 ] || ! may_accept_stop; then
      printf '%s\n' "$complaint" >&2
      return 1
    fi
  done
}
