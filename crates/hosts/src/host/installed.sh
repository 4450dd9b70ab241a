# shellcheck shell=sh disable=SC2164
# inputs: BIN CONFIG CONNECTION_MARK DATA INSTALL LAYOUT1_MARK MARK OLD_DATA RESTORE_DATA SPEC_FILE TRASH UNIT_FILE WAL
# Prints a member's files, one per line: kind, kilobytes, path. `other` is a foreign file in one of our folders.
t() {
  case $2 in *[[:cntrl:]]*) set -- other "${2%/*}/?";; esac
  size=$(du -sk "$2" 2>/dev/null) || :
  size=${size%%[!0-9]*}
  printf '%s %s %s\n' "$1" "${size:-0}" "$2"
}
there() { [ -e "$1" ] || [ -L "$1" ]; }
ours() { [ -f "$1" ] && IFS= read -r line <"$1" && { [ "$line" = "$MARK" ] || [ "$line" = "$LAYOUT1_MARK" ]; }; }
folder() { if [ -d "$1" ] && [ ! -L "$1" ] && [ "$(stat -c %m "$1")" != "$1" ]; then t folder "$1"; fi; }
# data FOLDER NAME: prints etcd's data, which has that name in the folder, and what else is there.
data() {
  whole=yes
  for f in "$1"/* "$1"/.[!.]*; do
    there "$f" || continue
    case ${f##*/} in
      "$2"|"$TRASH"|wal.old|"$OLD_DATA"*|"$RESTORE_DATA"*) t data "$f";;
      *) whole=; of_disk "${f##*/}" || t other "$f";;
    esac
  done
  if [ -n "$whole" ]; then folder "$1"; fi
}
if ours "$UNIT_FILE"; then t unit "$UNIT_FILE"; fi
if there "$UNIT_FILE.new"; then t unit "$UNIT_FILE.new"; fi
for f in "$SPEC_FILE" "$SPEC_FILE.new" "$SWAP_BLOCK" "$STOP_BLOCK"; do if there "$f"; then t config "$f"; fi; done
for f in "$CONNECTION_MARK" "$CONNECTION_MARK.elsewhere"; do if there "$f"; then t config "$f"; fi; done
if there "$RETIRED"; then t record "$RETIRED"; fi
for f in etcd etcdctl etcdutl; do
  f=$BIN/$f
  if [ -L "$f" ]; then case $(readlink "$f") in "$CONFIG"/active/*) t link "$f";; "$INSTALL"/releases/*) if is_layout1; then t link "$f"; fi;; esac; fi
done
if [ -d "$INSTALL" ]; then
  whole=yes
  for f in "$INSTALL"/releases/* "$INSTALL"/releases/.[!.]*; do
    there "$f" || continue
    case ${f##*/} in .incoming.*) t release "$f"; continue;; esac
    if [ -f "$f/.archive" ]; then t release "$f"; else whole=; t other "$f"; fi
  done
  if [ -n "$whole" ]; then folder "$INSTALL/releases"; fi
  case $BIN in "$INSTALL"/*) folder "$BIN";; esac
  for f in "$INSTALL"/* "$INSTALL"/.[!.]*; do
    there "$f" || continue
    case $f in "$INSTALL/releases"|"$BIN") ;; *) whole=; t other "$f";; esac
  done
  if [ -n "$whole" ]; then folder "$INSTALL"; fi
fi
if [ -d "$CONFIG" ]; then
  whole=yes active=$(readlink "$CONFIG/active") || active=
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
      fallback|newer|previous|join|rollback.sh|rolled-back|restore|restore.previous|left-out|successors|pki-record|dependents|fence|backup-job|.*.new) t config "$f";;
      layout) t record "$f";;
      etcd.conf) if is_layout1 || [ "$(readlink "$f")" = active/etcd.conf ]; then t record "$f"; else whole=; t other "$f"; fi;;
      ssl) case $(readlink "$f") in active/ssl|.ssl-*) t config "$f";; *) whole=; t other "$f";; esac;;
      .ssl-*|.next|.previous|.previous.old|.failed|.taken-back) if is_layout1; then t config "$f"; else whole=; t other "$f"; fi;;
      *) whole=; t other "$f";;
    esac
  done
  if [ -n "$whole" ]; then folder "$CONFIG"; fi
fi
if [ -d "$DATA" ]; then data "$DATA" member; fi
if [ -n "$WAL" ]; then data "${WAL%/*}" "${WAL##*/}"; fi
