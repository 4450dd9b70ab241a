# shellcheck shell=sh disable=SC2164
# Restores SNAPSHOT in the temporary folder WORK, and serves it on loopback until the input ends. That also happens if the
# controller is killed. Prints the last message if something fails.
set -eu
cd "$WORK"
trap 'tail -n 1 log & wait $! || :; cd /; rm -rf "$WORK"' EXIT
exec 2>log 3<&0
tar -xzf "$ARCHIVE" --strip-components=1 --no-same-owner
tool=./etcdutl
if [ ! -e "$tool" ]; then tool=./etcdctl; fi
set -- --name drill --data-dir data --initial-cluster "drill=$PEER" --initial-advertise-peer-urls "$PEER"
"$tool" snapshot restore "$SNAPSHOT" "$@" --initial-cluster-token "$TOKEN" >&2
./etcd "$@" --listen-peer-urls "$PEER" --listen-client-urls "$CLIENT" --advertise-client-urls "$CLIENT" \
  --cert-file cert.pem --key-file key.pem --trusted-ca-file ca.pem --client-cert-auth \
  --peer-cert-file cert.pem --peer-key-file key.pem --peer-trusted-ca-file ca.pem --peer-client-cert-auth >&2 &
etcd=$!
{ cat <&3; kill -KILL "$etcd"; } >&2 &
wait "$etcd"
