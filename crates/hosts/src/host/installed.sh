# shellcheck shell=sh disable=SC2164
# inputs: BIN CONFIG CONNECTION_MARK DATA INSTALL LAYOUT1_MARK MARK OLD_DATA RESTORE_DATA SPEC_FILE TRASH UNIT_FILE WAL
# Prints a member's files, one per line: kind, kilobytes, path. `other` is an entry of one of our folders that does not belong
# there, and `nested` one that is no foreign file either. A `folder` is listed whatever it has.
t() {
  case $2 in *[[:cntrl:]]*) set -- other "${2%/*}/?";; esac
  size=$(du -sk "$2" 2>/dev/null) || :
  size=${size%%[!0-9]*}
  printf '%s %s %s\n' "$1" "${size:-0}" "$2"
}
there() { [ -e "$1" ] || [ -L "$1" ]; }
ours() { [ -f "$1" ] && IFS= read -r line <"$1" && { [ "$line" = "$MARK" ] || [ "$line" = "$LAYOUT1_MARK" ]; }; }
folder() { if [ -d "$1" ] && [ ! -L "$1" ] && [ "$(stat -c %m "$1")" != "$1" ]; then t folder "$1"; fi; }
# other PATH: one of the member's folders may be in another one, directly or further down.
other() {
  for own in "$INSTALL" "$CONFIG" "$DATA" "$BIN" "$WAL"; do
    case $own/ in "$1"/*) t nested "$1"; return;; esac
  done
  t other "$1"
}
# data FOLDER NAME: prints etcd's data, which has that name in the folder, and what else is there.
data() {
  for f in "$1"/* "$1"/.[!.]*; do
    there "$f" || continue
    case ${f##*/} in
      "$2"|"$TRASH"|wal.old|"$OLD_DATA"*|"$RESTORE_DATA"*) t data "$f";;
      *) if of_disk "${f##*/}"; then t nested "$f"; else other "$f"; fi;;
    esac
  done
  folder "$1"
}
if ours "$UNIT_FILE"; then t unit "$UNIT_FILE"; fi
if there "$UNIT_FILE.new"; then t unit "$UNIT_FILE.new"; fi
for f in "$SPEC_FILE" "$SPEC_FILE.new" "$SWAP_BLOCK" "$STOP_BLOCK"; do if there "$f"; then t config "$f"; fi; done
for f in "$CONNECTION_MARK" "$CONNECTION_MARK.elsewhere"; do if there "$f"; then t config "$f"; fi; done
for f in "$BOOT_DROP_IN" "$BOOT_SCRIPT" "$BOOT_SCRIPT.new"; do if there "$f"; then t config "$f"; fi; done
if there "$RETIRED"; then t record "$RETIRED"; fi
for f in etcd etcdctl etcdutl; do
  f=$BIN/$f
  if [ -L "$f" ]; then case $(readlink "$f") in "$CONFIG"/active/*) t link "$f";; "$INSTALL"/releases/*) if is_layout1; then t link "$f"; fi;; esac; fi
done
case $BIN in "$INSTALL"/*)
  for f in "$BIN"/* "$BIN"/.[!.]*; do if there "$f"; then other "$f"; fi; done
  folder "$BIN";;
esac
if [ -d "$INSTALL" ]; then
  for f in "$INSTALL"/releases/* "$INSTALL"/releases/.[!.]*; do
    there "$f" || continue
    case ${f##*/} in .incoming.*) t release "$f"; continue;; esac
    if [ -f "$f/.archive" ]; then t release "$f"; else other "$f"; fi
  done
  folder "$INSTALL/releases"
  for f in "$INSTALL"/* "$INSTALL"/.[!.]*; do
    there "$f" || continue
    if [ "$f" != "$INSTALL/releases" ]; then other "$f"; fi
  done
  folder "$INSTALL"
fi
if [ -d "$CONFIG" ]; then
  active=$(readlink "$CONFIG/active") || active=
  for generation in "$CONFIG"/generations/* "$CONFIG"/generations/.[!.]*; do
    there "$generation" || continue
    if [ "$generation" != "$CONFIG/$active" ]; then t config "$generation"; continue; fi
    # Its environment file names the cluster to which the data belongs.
    for f in "$generation"/*; do
      if [ "${f##*/}" = etcd.conf ]; then t record "$f"; elif there "$f"; then t config "$f"; fi
    done
    folder "$CONFIG/$active"
  done
  folder "$CONFIG/generations"
  for f in "$CONFIG"/* "$CONFIG"/.[!.]*; do
    there "$f" || continue
    case ${f##*/} in
      generations) ;;
      active) t record "$f";;
      fallback|newer|previous|join|rollback.sh|rolled-back|restore|restore.previous|undone-clusters|left-out|successors|pki-record|dependents|fence|backup-job|.*.new) t config "$f";;
      layout) t record "$f";;
      etcd.conf) if is_layout1 || [ "$(readlink "$f")" = active/etcd.conf ]; then t record "$f"; else other "$f"; fi;;
      ssl) case $(readlink "$f") in active/ssl|.ssl-*) t config "$f";; *) other "$f";; esac;;
      .ssl-*|.next|.previous|.previous.old|.failed|.taken-back) if is_layout1; then t config "$f"; else other "$f"; fi;;
      *) other "$f";;
    esac
  done
  folder "$CONFIG"
fi
if [ -d "$DATA" ]; then data "$DATA" member; fi
if [ -n "$WAL" ]; then data "${WAL%/*}" "${WAL##*/}"; fi
