# shellcheck shell=sh
# as_user USER COMMAND...: runs a command with the user's rights and no way to gain others. Without root's rights it runs the
# command as it is. `--inh-caps=-all` would add nothing to that, and aborts in util-linux before 2.36.2 on a newer kernel.
as_user() {
  user=$1; shift
  if [ "$(id -u)" != 0 ] || [ "$user" = root ]; then
    "$@"
  elif command -v setpriv >/dev/null 2>&1; then
    setpriv --reuid "$(id -u "$user")" --regid "$(id -g "$user")" --clear-groups --no-new-privs "$@"
  else
    runuser -u "$user" -- "$@"
  fi
}
