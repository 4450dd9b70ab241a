# shellcheck shell=sh disable=SC2164
# inputs: ACCOUNT BIN DATA FOLDERS
# Creates the system user and the folders. FOLDERS has a line for each: owner, mode, path.
if ! id -u "$ACCOUNT" >/dev/null 2>&1; then
  if command -v useradd >/dev/null 2>&1; then
    # The group may be left of an earlier account.
    if getent group "$ACCOUNT" >/dev/null; then group="--gid $ACCOUNT"; else group=--user-group; fi
    # shellcheck disable=SC2086
    useradd --system $group --no-create-home --home-dir "$DATA" --shell /usr/sbin/nologin "$ACCOUNT"
  else
    printf 'u %s - "etcd" %s\n' "$ACCOUNT" "$DATA" | systemd-sysusers -
  fi
elif command -v getent >/dev/null 2>&1 && ! getent group "$ACCOUNT" >/dev/null; then
  # The account stays as it is. The unit gives its process this group.
  if command -v groupadd >/dev/null 2>&1; then groupadd --system "$ACCOUNT"; else echo "g $ACCOUNT -" | systemd-sysusers -; fi
fi
printf '%s\n' "$FOLDERS" | while read -r owner mode path; do
  if [ -z "$path" ]; then continue; fi
  # `enter` and `.` instead of the path: a user who owns a parent folder could replace the next one between two commands.
  enter "$path" 755
  chown "$owner" .
  chmod "$mode" .
  # What is in the data folder may have been restored by root.
  if [ "$owner" = "$ACCOUNT:$ACCOUNT" ]; then
    for own in member wal; do
      if [ -d "$own" ] && [ ! -L "$own" ]; then
        # `-execdir`, since etcd could exchange a folder on the way for a link.
        find "$own" ! -type l ! -user "$ACCOUNT" \( -type d -o -links 1 \) -execdir chown -h "$owner" {} +
      fi
    done
  fi
done
enter "$BIN" 755
