# shellcheck shell=sh
# inputs: FIRST UNITS
# Asks the members of other clusters on this host, the UNITS, whether their clusters can spare them. If one cannot, the exit
# status is FIRST + 3 * its place in UNITS + the result of `ask`.

ctl() (
  open_etcdctl "${program%/*}"
  NO_PROXY='*' "$OPENED" --cacert "$active/ssl/ca.pem" --cert "$client.pem" --key "$client-key.pem" \
    --dial-timeout 5s --command-timeout 8s --endpoints "$@" </dev/null 6<&6
)

# etcd checks permissions only after a quorum has confirmed a linearizable read.
serves() {
  said=$(ctl "$1" get health 2>&1) && return
  case $said in *'etcdserver: permission denied'*|*'etcdserver: user name'*) ;; *) return 1;; esac
}

setting() { sed -n "s/^$1=//p" "$active/etcd.conf"; }

# ask UNIT: prints 0 if its cluster needs it now, 1 if that is unknown, 2 if it is the only voter, or nothing.
ask() {
  active=$(sed -n 's|^EnvironmentFile=\(/.*\)/etcd.conf$|\1|p' "/etc/systemd/system/$1")
  program=$(sed -n 's/^ExecStart=//p' "/etc/systemd/system/$1")
  own=$(setting ETCD_LISTEN_CLIENT_URLS | tr , '\n' | grep ^https | tail -n 1 | sed 's/\/0\.0\.0\.0:/\/127.0.0.1:/; s/\[::\]/127.0.0.1/')
  # With authentication, newer versions list the members only for a certificate with a name.
  list=
  for client in "$active/ssl/server" "$active/ssl/peer" "${active%/*}/backup-job/client"; do
    if list=$(ctl "$own" member list); then break; fi
    # A member without a leader is in no quorum.
    if ctl "$own" endpoint status -w fields | grep -qx '"Leader" : 0'; then return; fi
  done
  if [ -z "$list" ]; then echo 1; return; fi
  # ID, status, name, peer URLs, client URLs, learner.
  printf '%s\n' "$list" | sed -n 's/.*, \(.*\), false$/\1/p' | {
    voters=0 others=0 votes=
    while read -r url; do
      voters=$((voters + 1))
      if [ "$url" = "$(setting ETCD_ADVERTISE_CLIENT_URLS)" ]; then votes=yes; elif [ -n "$url" ] && serves "$url"; then others=$((others + 1)); fi
    done
    if [ $((others * 2)) -gt "$voters" ]; then return; fi
    if [ -n "$votes" ] && [ "$voters" = 1 ]; then echo 2; else echo 0; fi
  }
}

status=0
for unit in $UNITS; do
  result=$(ask "$unit")
  case $result in
    0|1) exit $((FIRST + result));;
    2) status=$((FIRST + result));;
  esac
  FIRST=$((FIRST + 3))
done
exit "$status"
