# shellcheck shell=sh
# inputs: CONFIG UNIT_FILE
# The mark of a member that is out of service for good. As a drop-in, it also holds for units of earlier releases and of packages.
RETIRED=$UNIT_FILE.d/etcd-ha-retired.conf

# retire KIND CAUSE: keeps the unit from starting as long as the mark exists. KIND is for programs, and CAUSE for people.
retire() {
  (umask 022; mkdir -p "$UNIT_FILE.d"
    printf '# Retired by %s\n# kind=%s\n[Unit]\nAssertPathExists=!%s\n' "$2" "$1" "$RETIRED" >"$RETIRED.new")
  sync "$RETIRED.new"
  mv -T "$RETIRED.new" "$RETIRED"
  sync "$UNIT_FILE.d" "${UNIT_FILE%/*}"
  systemctl daemon-reload
}

# is_retired_by KIND: whether there is a mark of this kind.
is_retired_by() {
  if grep -qs '^# kind=' "$RETIRED"; then grep -qxF "# kind=$1" "$RETIRED"; return; fi
  # The marks of earlier releases have only these words.
  case $1 in
    destroy) grep -qs 'by etcd-ha destroy' "$RETIRED";;
    restore-*) grep -qsF "the restore of cluster ${1#restore-}" "$RETIRED";;
    *) false;;
  esac
}

unretire() {
  if [ ! -e "$RETIRED" ]; then return; fi
  rm -f "$CONFIG/successors" "$RETIRED"
  sync "$UNIT_FILE.d"
  rmdir "$UNIT_FILE.d" 2>/dev/null || :
  systemctl daemon-reload
}
