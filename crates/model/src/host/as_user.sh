# shellcheck shell=sh
# as_user USER COMMAND...: runs a command with the user's rights and no way to gain others. Without root's rights it runs the
# command as it is. USER can be `UID:GID`, since the user of a container needs no account.
# `--inh-caps=-all` would add nothing to that, and aborts in util-linux before 2.36.2 on a newer kernel.
as_user() {
  user=$1; shift
  if [ "$(id -u)" != 0 ] || [ "$user" = root ]; then
    "$@"
  elif [ "${user#*:}" != "$user" ]; then
    setpriv --reuid "${user%:*}" --regid "${user#*:}" --clear-groups --no-new-privs "$@"
  elif command -v setpriv >/dev/null 2>&1; then
    setpriv --reuid "$(id -u "$user")" --regid "$(id -g "$user")" --clear-groups --no-new-privs "$@"
  else
    runuser -u "$user" -- "$@"
  fi
}

# is_root USER: whether `as_user` keeps root's rights, and so gives no protection from links in another user's folder.
is_root() { [ "$1" = root ] || [ "$1" = 0 ]; }
