# shellcheck shell=sh disable=SC2154
# Stops and starts the API server beside a member in a static pod. kubeadm points that server only at this member.

# This file exists from the stop of a ready API server until that server is ready again.
WAS_READY=$PARKED/.api-server-was-ready

# Whether the host's own API server answers its readiness probe, or at least listens if the host has no program to ask it with.
is_api_server_ready() {
  api_endpoint=$(sed -n 's/.*kube-apiserver.advertise-address.endpoint: *//p' "$MANIFESTS/kube-apiserver.yaml" 2>/dev/null | tr -d "\"'")
  api_endpoint=${api_endpoint:-127.0.0.1:6443}
  if ! listens "${api_endpoint##*:}"; then return 1; fi
  if command -v curl >/dev/null; then
    # The request carries no secret. The codes 401 and 403 mean that anonymous requests are turned off.
    case $(curl -gks --noproxy '*' -m 3 -o /dev/null -w '%{http_code}' "https://$api_endpoint/readyz") in
      200) return 0;;
      401|403) ;;
      *) return 1;;
    esac
  fi
  if ! command -v kubectl >/dev/null; then return 0; fi
  kubectl --kubeconfig /etc/kubernetes/admin.conf --server "https://$api_endpoint" --request-timeout 3s get --raw /readyz >/dev/null 2>&1
}

# stop_api_server SECONDS: gives its requests that time to finish. Watches never do.
stop_api_server() {
  if is_in_place kube-apiserver.yaml && is_api_server_ready; then (umask 077; mkdir -p "$PARKED"; : >"$WAS_READY"); fi
  park kube-apiserver.yaml
  while find_api_server_process; do end_process "$pod_pid" "$1"; done
}

is_api_server_ready_or_pause() { is_api_server_ready || { sleep 0.2; false; }; }

# start_api_server SECONDS: puts its manifest back, and waits for it. Prints `not ready` if the server was ready before its stop, but is
# not within that time. Any other server gets half a minute.
start_api_server() {
  unpark kube-apiserver.yaml
  if [ -e "$WAS_READY" ]; then
    # The file stays, so that no later run goes on to the next API server.
    wait_until "$1" is_api_server_ready_or_pause || { echo 'not ready'; return 0; }
  elif is_in_place kube-apiserver.yaml; then
    wait_until 30 is_api_server_ready_or_pause || :
  fi
  rm -f "$WAS_READY"
  rmdir "$PARKED" 2>/dev/null || :
}
