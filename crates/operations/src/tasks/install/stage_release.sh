# shellcheck shell=sh disable=SC2086,SC2164
# inputs: BIN BINARIES CONFIG KEPT NAME RELEASES SECONDS_AT_MOST SHA256 TOP VERSION
# Stages a release. `obtain` puts its binaries into "$tmp/new/$TOP", and checks them. The folder gets its final name once they run.
enter "$RELEASES"
require_own
now=$(date +%s)
for old in .incoming.*; do
  # Interrupted uploads. Folders of running uploads are younger.
  if [ -d "$old" ] && [ $((now - $(stat -c %Y "$old"))) -gt 3600 ]; then rm -rf "$old"; fi
done
umask 077
tmp=$(mktemp -d .incoming.XXXXXX)
trap 'enter "$RELEASES"; rm -rf "$tmp"' EXIT
mkdir "$tmp/new"
obtain
cd "$tmp/new/$TOP"
chmod 755 . $BINARIES
# The binary is not trusted: it runs without privileges and for a limited time, and its output is cut.
said=$(as_user nobody env -i timeout -k 1 "$SECONDS_AT_MOST" ./etcd --version 2>&1 </dev/null | timeout "$SECONDS_AT_MOST" head -c 4096) || :
case $said in
  *"etcd Version: $VERSION"[!0-9]*) ;;
  *"etcd Version: "*) echo "the unpacked etcd is another version: $said" >&2; exit 1;;
  *)
    echo "the unpacked etcd cannot be run: ${said:-it said nothing within $SECONDS_AT_MOST s}" >&2
    if systemctl is-active --quiet fapolicyd 2>/dev/null; then
      echo "fapolicyd runs: write \`allow perm=any all : dir=$RELEASES/\` into /etc/fapolicyd/rules.d/50-etcd.rules, and run \`systemctl restart fapolicyd\`" >&2
    fi
    exit 1;;
esac
{ echo "$SHA256"; stat -c '%n %s %Y %a' etcd etcdctl etcdutl 2>/dev/null || :; } >.archive
sync $BINARIES .archive
cd -P ../../..
if [ -e "$NAME" ]; then
  # A running binary can be moved, but not overwritten.
  mv -T "$NAME" "$tmp/old"
fi
mv -T "$tmp/new/$TOP" "$NAME"
sync .
count=0
# shellcheck disable=SC2045
for dir in $(ls -1dt [0-9]*/ 2>/dev/null); do
  dir=${dir%/}
  count=$((count + 1))
  if [ "$count" -le "$KEPT" ] || [ "$dir" = "$NAME" ]; then continue; fi
  used=
  for link in /proc/[0-9]*/exe "$CONFIG"/generations/*/bin "$CONFIG"/restore*/generation/*/bin "$BIN/etcd" "$CONFIG/.previous/binary"; do
    case $(readlink "$link" 2>/dev/null || :) in "$RELEASES/$dir"|"$RELEASES/$dir/"*) used=yes;; esac
  done
  if [ -z "$used" ]; then rm -rf "$dir"; fi
done
