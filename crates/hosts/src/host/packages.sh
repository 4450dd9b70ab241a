# shellcheck shell=sh
# inputs: BIN DATA UNIT
# packages: prints the packages that have a unit by our unit's name, own our paths, or delete the data when they are purged.
packages() {
  if [ -d /var/lib/dpkg/info ]; then
    # A removed package keeps its scripts until it is purged.
    { grep -lxF -e "/lib/systemd/system/$UNIT" -e "/usr/lib/systemd/system/$UNIT" -e "$BIN/etcd" -e "$DATA" /var/lib/dpkg/info/*.list
      grep -lF -e "rm -rf $DATA" /var/lib/dpkg/info/*.postrm; } 2>/dev/null | while IFS= read -r file; do
      file=${file##*/}; v package "dpkg ${file%.*}"
    done || :
  elif command -v rpm >/dev/null 2>&1; then
    rpm -qf --queryformat '%{NAME}\n' "/usr/lib/systemd/system/$UNIT" "$BIN/etcd" "$DATA" 2>/dev/null | while IFS= read -r name; do
      case $name in *' '*) ;; *) v package "rpm $name";; esac
    done || :
  fi
}
