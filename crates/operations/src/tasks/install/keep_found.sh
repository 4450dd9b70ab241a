# shellcheck shell=sh disable=SC2164
# inputs: ACCOUNT ENVIRONMENT KEPT OLD_USER OURS OWNER PACKAGES PROGRAM RELEASES STAGED UNIT_FILE VERSION
# Keeps the unit, the drop-ins and the program of a member that others have set up, as the active generation. The member and its own
# files are not touched.
require_own
stop_timer
umask 022
if [ -z "$KEPT" ]; then
  new=generations/.incoming.found release=$RELEASES/$VERSION+found
  rm -rf "$new"
  mkdir "$new" "$new/drop-ins"
  (
    enter "$RELEASES"
    require_own
    rm -rf .incoming.found
    mkdir .incoming.found
    cd .incoming.found
    # The program may be what the member has lost.
    if [ -f "$PROGRAM" ]; then cat "$PROGRAM"; else cat "$OURS/etcd"; fi >etcd
    chmod 755 etcd
    # Root runs this one, so it is none that another user could have replaced.
    ln -s "$OURS/etcdctl" etcdctl
    { echo found; stat -c '%n %s %Y %a' etcd; } >.archive
    sync etcd .archive
    cd -P ..
    rm -rf "${release##*/}"
    mv -T .incoming.found "${release##*/}"
  )
  ln -s "$release" "$new/bin"
  printf '%s' "$ENVIRONMENT" >"$new/etcd.conf"
  cp -a "generations/$STAGED/ssl" "$new"
  if [ -e "$UNIT_FILE" ]; then cp -a "$UNIT_FILE" "$new/unit"; fi
  for file in "$UNIT_FILE".d/*.conf; do
    if [ -f "$file" ] && [ "$file" != "$SWAP_BLOCK" ]; then cp -L "$file" "$new/drop-ins"; fi
  done
  if [ -n "$OWNER" ] && [ "$OLD_USER" != "$(id -u "$ACCOUNT")" ]; then
    printf '%s' "$OWNER" >"$new/drop-ins/etcd-ha-owner.conf"
  fi
  if [ -s generations/found-0/held ]; then cp generations/found-0/held "$new"; fi
  for package in $PACKAGES; do
    if ! apt-mark showhold | grep -qxF "$package" && ! grep -qsxF "$package" "$new/held"; then echo "$package" >>"$new/held"; fi
  done
  find "$new" ! -type l -exec sync ${SYNC_FLAG:+-d} {} +
  rm -rf generations/found-0
  mv -T "$new" generations/found-0
  sync "$RELEASES" generations
fi
link active generations/found-0
sync .
# An upgrade of the package would restart the member, and its removal delete the data.
for package in $PACKAGES; do apt-mark hold "$package" >/dev/null; done
