# shellcheck shell=sh
# inputs: PORTS UNIT
# Prints the address and the inode of each socket that listens on one of PORTS. State 0A is LISTEN.
listeners() {
  grep -h ' 0A ' /proc/net/tcp /proc/net/tcp6 2>/dev/null | while read -r _ local _ _ _ _ _ _ _ inode _; do
    case " $PORTS " in *" ${local##*:} "*) echo "$local $inode";; esac
  done || :
}
# Whether systemd has started UNIT since it was seen without a process, and nothing else listens on PORTS.
only_new_process_listens() {
  case $(systemctl show "$UNIT" -p MainPID --value 2>/dev/null) in ''|0) return 1;; esac
  inodes=$(listeners | cut -d ' ' -f 2)
  held=$(grep -ls "/$UNIT\$" /proc/[0-9]*/cgroup | while read -r file; do stat -L -c '<%F %i>' "${file%/*}"/fd/* 2>/dev/null || :; done) || :
  for inode in $inodes; do
    case $held in *"<socket $inode>"*) ;; *) return 1;; esac
  done
}
