# shellcheck shell=sh disable=SC2164
# inputs: DEST DIGEST MODE OWNER
# Writes stdin to the file DEST. Needs enter.sh.
#
# It writes the new file beside the old one, checks it, and renames it, so that a broken connection does not change the old file.
# The folder may belong to another user, who can replace files in it at any time. Therefore the command that creates the new file
# also opens it, under a random name, and all other commands use its descriptor.
file=/proc/self/fd/3
case $DEST in */*) enter "${DEST%/*}/";; esac
umask 077
tmp=$(mktemp -u ./.etcd-ha-copy.XXXXXXXXXX)
set -C
exec 3>"$tmp"
set +C
trap 'rm -f "$tmp"' EXIT
cat >&3
[ "$(sha256sum "$file" 3>&3)" = "$DIGEST  $file" ] || { echo 'it arrived incomplete' >&2; exit 1; }
chown "$OWNER" "$file" 3>&3
chmod "$MODE" "$file" 3>&3
sync "$file" 3>&3
mv -fT "$tmp" "./${DEST##*/}"
