# shellcheck shell=sh
# inputs: ACCOUNT CERTIFICATE CONFIG ENDPOINTS MEMBER STATE WAL
# Exits with REPLACED if a peer proves that a restore or a recovery has replaced this member's cluster. After any other end, the
# member starts. Root runs this script, which calls itself as etcd's user for all that reads that user's files or the network.
# Needs as_user.sh and database.sh.
REPLACED=75
# A restore raises the revision by the clock, to far above this number. No cluster gets there by its writes.
LOWEST_RESTORED_REVISION=100000000000000
# For so many seconds, a proof outlasts the silence of its peer, which may only be restarting.
LIFE_OF_PROOF=15
export LC_ALL=C

# Prints the cluster ID in the write-ahead log. It is the tenth varint of the second record of each file.
print_own_cluster() {
  set -- "$WAL"/*.wal
  count=0 value=0 shift=0
  for byte in $(head -c 80 "$1" | tail -c +25 | od -An -v -t u1); do
    value=$((value | (byte & 127) << shift)) shift=$((shift + 7))
    if [ "$byte" -ge 128 ]; then continue; fi
    count=$((count + 1))
    if [ "$count" = 10 ]; then printf '%u' "$value"; return; fi
    value=0 shift=0
  done
  return 1
}

# Prints the member's cluster ID, and a revision that its data has reached. A restore compacts at the revision that it sets.
print_own_data() {
  cluster=$(print_own_cluster) && [ -n "$(meta_number "$APPLIED_INDEX")" ] || return
  echo "$cluster $((0x0$(meta_number "$COMPACTED_REVISION")))"
}

# print_peer_data URL: prints the cluster ID and the revision of the member there. Some releases tell their status only to `root`,
# but all tell anyone that a lease does not exist.
print_peer_data() {
  set -- "$CONFIG/active/bin/etcdctl" --endpoints "$1" --write-out fields
  pair=$CONFIG/active/ssl/$CERTIFICATE
  case $3 in https:*) set -- "$@" --cacert "$CONFIG/active/ssl/ca.pem" --cert "$pair.pem" --key "$pair-key.pem";; esac
  { "$@" endpoint status || "$@" lease timetolive 1; } |
    sed -nE 's/^"(ClusterID|Revision)" : ([0-9]{1,20})$/\2/p' | { read -r cluster && read -r revision && echo "$cluster $revision"; }
}

case ${1:-} in
  own) print_own_data; exit;;
  peer) print_peer_data "$2"; exit;;
esac

as_member() { as_user "$ACCOUNT" env -i PATH="$PATH" timeout 2.4 sh "$0" "$@" 2>/dev/null; }
umask 022
mkdir -p "$STATE"
number=0
for endpoint in $ENDPOINTS; do
  number=$((number + 1))
  as_member peer "$endpoint" >"$STATE/answer-$number" &
done
own_data=$(as_member own) || own_data=
wait

# is_replaced_by CLUSTER REVISION: whether a peer with that data proves it. A peer that has missed an undo proves nothing.
is_replaced_by() {
  [ -n "$own_data" ] && [ "$1" != "${own_data% *}" ] && ! grep -qsxF "$1" "$CONFIG/undone-clusters" &&
    [ "$2" -ge "$LOWEST_RESTORED_REVISION" ] && [ "$2" -gt "${own_data#* }" ]
}

read -r now _ </proc/uptime
now=${now%.*}
number=0
for endpoint in $ENDPOINTS; do
  number=$((number + 1))
  if read -r cluster revision <"$STATE/answer-$number" && is_replaced_by "$cluster" "$revision"; then
    echo "$now $endpoint" >"$STATE/proof"
  fi
done
if [ -s "$STATE/proof" ] && read -r proven_at endpoint <"$STATE/proof" && [ $((now - proven_at)) -le "$LIFE_OF_PROOF" ]; then
  echo "etcd is not started: a newer cluster has replaced the one that this member belonged to, and answers at $endpoint." \
    "To start it anyway, run \`etcd-ha start --limit $MEMBER\`" >&2
  exit "$REPLACED"
fi
: >"$STATE/passed"
