# shellcheck shell=sh disable=SC2164
# inputs: ACTIVE ENDPOINT
# provided: HAS_LOGIN KEY_SIZE
# Prints a snapshot of the member at ENDPOINT, compressed with gzip. No part of it is stored on the host.
#
# Before 3.6, etcdctl cannot write to stdout. It writes NAME.part, which is a link to the pipe here, and then fails to sync it.
# So its exit status says nothing, and only the snapshot's own SHA-256 shows that all of it has arrived.
exec 2>/dev/null
[ -z "$(exposed_part "$ACTIVE/bin/etcdctl")" ]
cd "$ACTIVE"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
ln -s /proc/self/fd/3 "$work/snapshot.part"
set -- --endpoints "$ENDPOINT"
case $ENDPOINT:${KEY_SIZE:-} in
  https:*:) set -- "$@" --cacert ssl/ca.pem --cert ssl/server.pem --key ssl/server-key.pem;;
  https:*:0) set -- "$@" --cacert ssl/ca.pem;;
  https:*) set -- "$@" --cacert ssl/ca.pem --cert /proc/self/fd/4 --key /proc/self/fd/5;;
esac
for name in $(env | sed -n 's/^\(ETCDCTL_[A-Z_]*\)=.*/\1/p'); do
  if [ "$name:${HAS_LOGIN:-}" != ETCDCTL_USER:true ]; then unset "$name"; fi
done
export NO_PROXY='*'
if [ -z "${KEY_SIZE:-}" ]; then exec 4</dev/null 5</dev/null; fi
bin/etcdctl "$@" snapshot save "$work/snapshot" 3>&1 4<&4 5<&5 >/dev/null </dev/null | nice gzip -1
