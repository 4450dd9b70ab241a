# shellcheck shell=sh
# inputs: UNIT UNIT_FILE
# never_started: prints the config folder of a member that was set up with other paths, if it has never started.
never_started() {
  former=$(sed -n 's,^EnvironmentFile=\(/.*\)/active/etcd.conf$,\1,p' "$UNIT_FILE")
  # The unit deletes `join` once the member has started.
  if [ -z "$former" ] || [ ! -e "$former/join" ] || systemctl is-active --quiet "$UNIT"; then return; fi
  data=$(sed -n 's/^ETCD_DATA_DIR=//p' "$former/active/etcd.conf")
  log=$(sed -n 's/^ETCD_WAL_DIR=//p' "$former/active/etcd.conf")
  for entry in "${log:-$data/member/wal}"/*.wal; do if [ -e "$entry" ]; then return; fi; done
  v never-started "$former"
}
