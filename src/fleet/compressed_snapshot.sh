# shellcheck shell=sh disable=SC2164,SC2016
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
# Snapshots need etcd's role root. The backup job's certificate has it; so has the user whose name and password are on stdin.
own=ssl/server
if [ -f "$JOB/client.pem" ]; then own=$JOB/client; fi
case $ENDPOINT in https:*) set -- "$@" --cacert ssl/ca.pem --cert "$own.pem" --key "$own-key.pem";; esac
user=
if [ ! -t 0 ]; then IFS= read -r user || :; fi
# The password must not be an argument of `env`, which all users can read. If sudo needs a terminal, gzip writes to it only with -f.
printf '%s\n' "$user" | env -i /bin/sh -c 'IFS= read -r ETCDCTL_USER; [ -z "$ETCDCTL_USER" ] || export ETCDCTL_USER; exec bin/etcdctl "$@" </dev/null' \
  sh "$@" snapshot save "$work/snapshot" 3>&1 >/dev/null | nice gzip -1 -f
