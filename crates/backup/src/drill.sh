# shellcheck shell=sh disable=SC2164
# inputs: CLIENT FILES PEER SNAPSHOT TOKEN WORK
# Restores SNAPSHOT in the new folder WORK, and serves it on loopback until the input ends. That also happens if the controller is
# killed, so only this script makes and deletes the folder. The input begins with FILES, `size:name` each. Prints the last message if
# something fails.
set -eu
umask 077
# shellcheck disable=SC2154
trap 'tail -n 1 "$WORK/log" & wait $! || :; rm -rf "${unpacked:-}" || :; cd /; rm -rf "$WORK"' EXIT
mkdir "$WORK"
cd "$WORK"
exec 2>log 3<&0
for file in $FILES; do dd bs=1 count="${file%:*}" of="${file#*:}"; [ "$(wc -c <"${file#*:}")" = "${file%:*}" ]; done
unpack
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
