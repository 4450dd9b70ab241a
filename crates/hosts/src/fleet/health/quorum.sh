# shellcheck shell=sh
# inputs: ACCOUNT CONFIG CONFIRMED ENDPOINT ETCDCTL
# Asks the member for a linearizable read with its own certificates, and prints what etcdctl says. It needs no login.
run() { if [ -z "$(exposed_part "$ETCDCTL")" ]; then "$@"; else as_user "$ACCOUNT" "$@"; fi; }
ssl=$CONFIG/active/ssl
if [ ! -d "$ssl" ]; then ssl=$CONFIG/ssl; fi
# A server certificate that is managed elsewhere may not be valid for clients.
for pair in "$ssl/server" "$ssl/peer"; do
  set -- --endpoints "$ENDPOINT" --command-timeout 3s
  case $ENDPOINT in https:*) set -- "$@" --cacert "$ssl/ca.pem" --cert "$pair.pem" --key "$pair-key.pem";; esac
  { run env -i "$ETCDCTL" "$@" get health 2>&1 >/dev/null </dev/null && echo "$CONFIRMED"; } &
done
wait
