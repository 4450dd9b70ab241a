# shellcheck shell=sh disable=SC2164,SC3013
# inputs: CERTIFICATE CONFIG FILE
# Replaces the first certificate in FILE. The file keeps its owner, its mode and all else that it has, and a copy of it stays with us.
umask 077
path=$FILE links=0
while enter "${path%/*}/" && path=./${path##*/} && [ -L "$path" ] && only_ours . && [ "$links" -lt 40 ]; do
  path=$(readlink "$path") links=$((links + 1))
  case $path in /*) ;; *) path=./$path;; esac
done
# Another user may control the folder, so the checks are on the open file.
exec 3<"$path"
if [ "$(readlink /proc/self/fd/3)" != "$(pwd -P)/${path#./}" ]; then echo "$FILE is a link that another user can change" >&2; exit 1; fi
old=$(cat <&3) end='-----END CERTIFICATE-----'
case $old in *"$end"*) ;; *) echo "$FILE has no certificate any more" >&2; exit 1;; esac
(
  enter "$CONFIG" 755
  require_own
  mkdir -p renewed
  printf '%s\n' "$old" >"renewed/${path#./}"
  sync "renewed/${path#./}"
)
rm -f "$path.etcd-ha"
set -C
exec 4>"$path.etcd-ha"
printf '%s%s%s\n' "${old%%-----BEGIN CERTIFICATE-----*}" "${CERTIFICATE%"$end"*}$end" "${old#*"$end"}" >&4
chown "$(stat -L -c %u:%g /proc/self/fd/3 3<&3)" /proc/self/fd/4 4>&4
chmod "$(stat -L -c %a /proc/self/fd/3 3<&3)" /proc/self/fd/4 4>&4
sync "$path.etcd-ha"
mv -T "$path.etcd-ha" "$path"
sync .
