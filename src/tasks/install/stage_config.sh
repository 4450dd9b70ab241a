# shellcheck shell=sh disable=SC2164
# Writes a generation from stdin. FILES has one line per file: size, mode, owner, name. The folder gets its final name once it is
# complete.
cd "$CONFIG/generations"
rm -rf .incoming.*
umask 077
new=$(mktemp -d .incoming.XXXXXX)
trap 'rm -rf "$CONFIG/generations/$new"' EXIT
mkdir "$new/ssl"
while read -r size mode owner name <&3; do
  if [ -z "$name" ]; then continue; fi
  head -c "$size" >"$new/$name"
  if [ "$(stat -c %s "$new/$name")" != "$size" ]; then echo "the files arrived incomplete" >&2; exit 1; fi
  chown "$owner" "$new/$name"
  chmod "$mode" "$new/$name"
done 3<<END
$FILES
END
ln -s "$RELEASE" "$new/bin"
chmod 755 "$new" "$new/ssl"
sync "$new"/etcd.* "$new"/ssl/* "$new"
mv -T "$new" "$GENERATION"
sync .
