# shellcheck shell=sh disable=SC2164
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
case $ENDPOINT in https:*) set -- "$@" --cacert ssl/ca.pem --cert ssl/server.pem --key ssl/server-key.pem;; esac
# If sudo needs a terminal, gzip writes to it only with -f.
env -i bin/etcdctl "$@" snapshot save "$work/snapshot" 3>&1 >/dev/null </dev/null | nice gzip -1 -f
