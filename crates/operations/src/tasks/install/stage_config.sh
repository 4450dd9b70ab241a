# shellcheck shell=sh disable=SC2164
# inputs: CONFIG COPIES FILES GENERATION RELEASE
# Writes a generation from stdin. FILES has one line per file: size, mode, owner, name. The folder gets its final name once it is
# complete.
enter "$CONFIG/generations"
require_own
rm -rf .incoming.*
umask 077
new=$(mktemp -d .incoming.XXXXXX)
trap 'rm -rf "$new"' EXIT
mkdir "$new/ssl"
exec 3<&0
printf '%s\n' "$FILES" | while read -r size mode owner name; do
  if [ -z "$name" ]; then continue; fi
  head -c "$size" <&3 >"$new/$name"
  if [ "$(stat -c %s "$new/$name")" != "$size" ]; then echo "the files arrived incomplete" >&2; exit 1; fi
  chown "$owner" "$new/$name"
  chmod "$mode" "$new/$name"
done
exec 3<&-
# Certificates that are managed elsewhere. A user who controls their folder must not get another file through a link,
# so root follows no such link. The user who gets the copy may.
printf '%s\n' "$COPIES" | while read -r sum mode owner name source; do
  if [ -z "$name" ]; then continue; fi
  if ! read_file "$source" >"$new/$name" 2>/dev/null && ! as_user "${owner%:*}" timeout 5 cat "$source" >"$new/$name"; then
    echo "$source leads through a link that another user can replace; name the file itself in the inventory" >&2
    exit 1
  fi
  if [ "$(sha256sum <"$new/$name")" != "$sum  -" ]; then echo "$source was changed during the run" >&2; exit 1; fi
  chown "$owner" "$new/$name"
  chmod "$mode" "$new/$name"
done
ln -s "$RELEASE" "$new/bin"
chmod 755 "$new" "$new/ssl"
set -- "$new"/ssl/*
if [ ! -e "$1" ]; then set --; fi
sync "$new"/etcd.* "$@" "$new"
mv -T "$new" "$GENERATION"
sync .
