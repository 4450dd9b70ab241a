# shellcheck shell=sh
# inputs: PEER_PORT RETURN_UNIT
# Returns the manifests of etcd and of the API server if the controller has died during a restart. A timer or the next boot runs it.
set -e
export NO_PROXY='*'
if has_log && ! is_temporary "$MANIFESTS/etcd.yaml"; then
  unpark etcd.yaml
  # An API server without its etcd would hold the kubelet up.
  wait_until 300 listens "$PEER_PORT" || :
  start_api_server 300
fi
rm -f "/etc/systemd/system/multi-user.target.wants/$RETURN_UNIT.service" "/etc/systemd/system/$RETURN_UNIT.service" return.sh
