# shellcheck shell=sh disable=SC2164
# inputs: FOLDER NAME REPLACE SHA256
# Stores the input as the file NAME in FOLDER, if it has this SHA256. Without REPLACE, it never changes a file.
case $NAME in ''|[.-]*|*[!A-Za-z0-9._-]*) echo "invalid file name" >&2; exit 1;; esac
umask 077
mkdir -p "$FOLDER"
cd "$FOLDER"
find . -maxdepth 1 -type f -name '.incoming-*' -mmin +60 -exec rm -f {} +
new=$(mktemp .incoming-XXXXXX)
trap 'rm -f "$new"' EXIT
cat >"$new"
if [ "$(sha256sum <"$new")" != "$SHA256  -" ]; then echo "$NAME arrived incomplete" >&2; exit 1; fi
sync "$new"
if [ -n "$REPLACE" ] || [ ! -e "$NAME" ]; then mv -T "$new" "$NAME"; fi
sync .
