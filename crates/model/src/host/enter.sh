# shellcheck shell=sh disable=SC2046,SC2164
# Functions that let root work safely in folders that other users control.
#
# Each command resolves a path again. A user who can write to a folder on the way can exchange it for a symbolic link between
# two commands, and make root change any file.

# only_ours PATH: whether no other user can change the content of a folder.
only_ours() {
  set -- $(stat -c '%u 0%a' "$1")
  { [ "$1" = 0 ] || [ "$1" = "$(id -u)" ]; } && [ $(($2 & 022)) = 0 ]
}

# enter PATH [MODE]: changes into a folder, which then stays the same whatever happens to its path. With a mode, it creates
# missing folders. It follows a symbolic link only in a folder where no other user can create one.
enter() {
  case $1 in /*) cd /;; esac
  set -- "$1/" 0 "${2:-}"
  while [ -n "$1" ]; do
    name=${1%%/*}
    set -- "${1#*/}" "$2" "$3"
    case $name in ''|.) continue;; ..) cd -P ..; continue;; esac
    if [ -L "./$name" ] && only_ours .; then
      if [ "$2" -ge 40 ]; then echo "too many symbolic links: $(pwd -P)/$name" >&2; exit 1; fi
      name=$(readlink "./$name")
      case $name in /*) cd /;; esac
      set -- "$name/$1" $(($2 + 1)) "$3"
      continue
    fi
    if [ -n "$3" ] && [ ! -e "./$name" ]; then mkdir -m "$3" "./$name"; fi
    here=$(pwd -P)
    cd -P "./$name"
    if [ "$(pwd -P)" != "${here%/}/$name" ]; then
      echo "${here%/}/$name is a symbolic link in a folder where others than root can write; give the path that it leads to" >&2
      exit 1
    fi
  done
}

# read_file PATH: prints a file. It follows links by the rule of `enter`, and checks the file that it has opened, not its path.
read_file() (
  path=$1 links=0
  while enter "${path%/*}/" && path=./${path##*/} && [ -L "$path" ] && only_ours . && [ "$links" -lt 40 ]; do
    path=$(readlink "$path") links=$((links + 1))
    case $path in /*) ;; *) path=./$path;; esac
  done
  here=$(pwd -P)
  [ -f "$path" ] && { [ "$(readlink /proc/self/fd/0)" = "${here%/}/${path#./}" ] && cat; } <"$path"
)

# require_own: exits unless no other user can change the working folder. One who can change a folder above may have replaced it.
require_own() {
  only_ours . || { echo "another user than root can change $(pwd -P); check its files, then run \`chown root\` and \`chmod go-w\` on that folder" >&2; exit 1; }
}

# enter_config PATH: like `enter`, but it also follows another user's link to a folder that only root can change, and that has our files.
enter_config() {
  if cd -P "$1" 2>/dev/null && { [ "$(pwd -P)" = "$1" ] || { only_ours . && grep -qs 'Written by etcd-ha' etcd.conf; }; }; then return; fi
  enter "$1"
}
