# shellcheck shell=sh
# inputs: ETCD_PID UNIT

# thaw_member: thaws the control group of etcd's process, if that is frozen.
thaw_member() {
  if ! find_frozen_group "$ETCD_PID"; then return 0; fi
  # systemd only thaws what it has frozen itself.
  timeout 5 systemctl thaw "$UNIT" 2>/dev/null || :
  if ! find_frozen_group "$ETCD_PID"; then return 0; fi
  if [ -e "$frozen_group/cgroup.freeze" ]; then echo 0 >"$frozen_group/cgroup.freeze"; else echo THAWED >"$frozen_group/freezer.state"; fi
}
