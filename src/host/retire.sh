# shellcheck shell=sh
# The mark of a member that is out of service for good. As a drop-in, it also holds for units of earlier releases and of packages.
RETIRED=$UNIT_FILE.d/etcd-ha-retired.conf

# retire CAUSE: keeps the unit from starting as long as the mark exists.
retire() {
  (umask 022; mkdir -p "$UNIT_FILE.d"
    printf '# Retired by %s\n[Unit]\nAssertPathExists=!%s\n' "$1" "$RETIRED" >"$RETIRED.new")
  sync "$RETIRED.new"
  mv -T "$RETIRED.new" "$RETIRED"
  sync "$UNIT_FILE.d" "${UNIT_FILE%/*}"
  systemctl daemon-reload
}

unretire() {
  if [ ! -e "$RETIRED" ]; then return; fi
  rm -f "$CONFIG/successors" "$RETIRED"
  sync "$UNIT_FILE.d"
  rmdir "$UNIT_FILE.d" 2>/dev/null || :
  systemctl daemon-reload
}
