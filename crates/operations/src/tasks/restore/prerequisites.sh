# shellcheck shell=sh disable=SC2016,SC2164
# Tests for what the steps of a restore need while the member is down. A path that does not exist passes, unless a test says otherwise.
#
# The tests change nothing, not even a file's times, from which `explain` tells what has changed on a host.

# can_enter FOLDER: whether no other user can redirect the path.
can_enter() { [ ! -d "$1" ] || (enter "$1"); }

# is_only_ours FOLDER
is_only_ours() { [ ! -d "$1" ] || (cd "$1" && only_ours .); }

# is_real_path FOLDER: whether the path has no symbolic link.
is_real_path() { [ ! -d "$1" ] || (cd -P "$1" && [ "$PWD" = "$1" ]); }

# is_mounted_writable FOLDER
is_mounted_writable() { ! findmnt -n -o OPTIONS -T "$1" | tail -n 1 | grep -q '^ro\(,\|$\)'; }

# has_free_space FOLDER: whether the file system has room for a few small files. Some file systems report no totals.
has_free_space() {
  if [ ! -d "$1" ]; then return 0; fi
  # shellcheck disable=SC2046
  set -- $(stat -f -c '%b %f %S %c %d' "$1")
  if [ "$1" != 0 ] && [ $(($2 * $3)) -lt 262144 ]; then return 1; fi
  [ "$4" = 0 ] || [ "$5" -ge 32 ]
}

# has_no_mount PATH: whether nothing is mounted at the path or below it.
has_no_mount() {
  if [ ! -e "$1" ]; then return 0; fi
  real_path=$(readlink -f "$1")
  while read -r _ _ _ _ mount_point _; do
    case $mount_point/ in "$real_path"/*) return 1;; esac
  done </proc/self/mountinfo
}

# lists_no_lock: whether no line of `lsattr` in the input has the flag immutable or append-only. Not all file systems have flags.
lists_no_lock() { ! grep -q '^[A-Za-z-]*[ai][A-Za-z-]* '; }

# is_changeable NAME: the kernel denies root to write if the file system is read-only, or the file is immutable.
is_changeable() {
  if [ -L "$1" ]; then return 0; fi
  if [ "$(id -u)" = 0 ] && [ ! -w "$1" ]; then return 1; fi
  lsattr -d "$1" 2>/dev/null | lists_no_lock
}

# is_changeable_folder FOLDER: whether root can add, rename and delete entries in it.
is_changeable_folder() { [ ! -d "$1" ] || (cd "$1" && is_changeable .); }

# is_changeable_entry PATH: whether root can rename or replace it.
is_changeable_entry() { [ ! -e "$1" ] || (enter "${1%/*}" && is_changeable "./${1##*/}"); }

# has_no_locked_entry NAME: without `lsattr`, only the immutable files show.
has_no_locked_entry() {
  # A file that has just been deleted is not writable either.
  unwritable=$(find "$1" -ignore_readdir_race ! -type l ! -writable -print -quit 2>/dev/null) || :
  if [ "$(id -u)" = 0 ] && [ -e "$unwritable" ]; then return 1; fi
  find "$1" -ignore_readdir_race ! -type l -execdir lsattr -d {} + 2>/dev/null | lists_no_lock
}

# is_changeable_tree PATH: the same for all that is in it. The member may delete files meanwhile.
is_changeable_tree() {
  if [ ! -e "$1" ]; then return 0; fi
  is_changeable_entry "$1" || return 1
  (enter "${1%/*}" && has_no_locked_entry "./${1##*/}")
}

# is_writable_by USER FOLDER
is_writable_by() { [ ! -d "$2" ] || as_user "$1" sh -c '[ -r "$1" ] && [ -w "$1" ] && [ -x "$1" ]' sh "$2"; }

# is_movable_by USER FOLDER: a move to another parent writes to the folder itself. In a sticky parent, only an owner can move it.
is_movable_by() {
  if [ ! -d "$2" ] || is_root "$1"; then return 0; fi
  is_writable_by "$1" "$2" && as_user "$1" sh -c '[ ! -k "${1%/*}" ] || [ -O "${1%/*}" ] || [ -O "$1" ]' sh "$2"
}

# can_install_unit UNIT_FILE CONFIG: whether the unit can be replaced, or no generation would replace it.
can_install_unit() {
  if is_changeable_entry "$1" && { [ -L "$1" ] || has_no_mount "$1"; }; then return 0; fi
  for unit_text in "$2"/generations/*/etcd.service; do
    if [ -f "$unit_text" ] && [ "$(sha256sum <"$unit_text")" != "$(sha256sum <"$1")" ]; then return 1; fi
  done
}

# can_link PATH TARGET: whether the path is a link to TARGET, or can become one.
can_link() {
  if [ "$(readlink "$1")" = "$2" ]; then return 0; fi
  is_changeable_folder "${1%/*}" && is_changeable_entry "$1" && { [ -L "$1" ] || { [ ! -d "$1" ] && has_no_mount "$1"; }; }
}

# survives_parking FILE: a relative link leads elsewhere from the folder of parked manifests, unless it begins with their parent.
survives_parking() {
  case $(readlink "$1") in ''|/*|../*) return 0;; esac
  return 1
}
