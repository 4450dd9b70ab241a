# shellcheck shell=sh disable=SC2154,SC2034
# inputs: PEER_PORT RETURN_SCRIPT RETURN_UNIT RUN_RETURN
# How a member in a static pod is stopped and started. These functions take the place of those for a unit with the same names.
# The working folder is the member's config folder.

# `kubeadm join` has given the host a new member, to which these files do not apply.
if is_in_place etcd.yaml; then unretire; rm -f join; drop_parked_copy etcd.yaml; fi
if is_in_place kube-apiserver.yaml; then drop_parked_copy kube-apiserver.yaml; fi

# Keeps the host from returning the manifests by itself.
cancel_return() {
  if [ ! -e return.sh ]; then return 0; fi
  systemctl stop "$RETURN_UNIT-later.timer" "$RETURN_UNIT-later.service" "$RETURN_UNIT.service" 2>/dev/null || :
  rm -f "/etc/systemd/system/multi-user.target.wants/$RETURN_UNIT.service" "/etc/systemd/system/$RETURN_UNIT.service" return.sh
  sync .
}

# schedule_return SECONDS: has the host return both manifests after that time, or at its next boot. The controller may be gone by then.
schedule_return() {
  require_own
  boot_unit=/etc/systemd/system/$RETURN_UNIT.service boot_links=/etc/systemd/system/multi-user.target.wants
  printf '%s' "$RETURN_SCRIPT" >.return.new
  (umask 022; printf '%s\n' '[Unit]' 'Description=returns the manifests that etcd-ha has parked' '[Service]' \
    "ExecStart=/bin/sh -c '$RUN_RETURN'" >"$boot_unit.new")
  sync .return.new "$boot_unit.new"
  mv -T .return.new return.sh
  mv -T "$boot_unit.new" "$boot_unit"
  ln -sf "$boot_unit" "$boot_links/"
  sync . "${boot_unit%/*}" "$boot_links"
  systemctl stop "$RETURN_UNIT-later.timer" "$RETURN_UNIT-later.service" "$RETURN_UNIT.service" 2>/dev/null || :
  systemd-run --quiet --collect --unit="$RETURN_UNIT-later" --description='returns the manifests that etcd-ha has parked' \
    --on-active="$1" --timer-property=AccuracySec=1s /bin/sh -c "$RUN_RETURN"
}

has_unit() { false; }
reload() { :; }
note_dependents() { :; }
# A parked manifest is the block.
block_start() { :; }
stop_timer() { cancel_return; }
may_have_process() { [ -e "$MANIFESTS/etcd.yaml" ] || find_etcd_process; }
is_inactive() { false; }
block_start_for_swap() { :; }
is_member_process() { find_etcd_process && [ "$pod_pid" = "$1" ]; }
thaw_unit() { if find_etcd_process; then thaw_process "$pod_pid"; fi; }
prevent_restart() { cancel_return; park kube-apiserver.yaml; park etcd.yaml; }

# stop_both_pods API_SERVER_SECONDS ETCD_SECONDS: the API server goes first. While it runs without its etcd, the kubelet takes up to
# 100 s for each start.
stop_both_pods() {
  cancel_return
  stop_api_server "$1"
  thaw_unit
  stop_etcd_pod "$2"
  dependents=kube-apiserver
}
stop_member() { stop_both_pods 2 20; }
stop_unit() { stop_member; }
disable_member() { stop_member; }
disable_own_member() { stop_member; }

# All members stop at once, so no request can finish, and a leader finds no successor.
stop_with_others() { stop_both_pods 0 1; }

# A kubelet that has not reached an API server since its own start ends no pod, and so starts no successor. A new kubelet knows only
# the present manifests. The containers of all pods keep running.
restart_kubelet() { systemctl try-restart kubelet || :; }

# Puts etcd's manifest back, or a temporary one while clients must stay away or the member has to fetch its data.
start_member() {
  # The kubelet puts a pod off for 10 s if its predecessor is still there.
  wait_until 6 is_former_pod_gone || restart_kubelet
  if [ -e fence ]; then
    place_temporary_manifest "--listen-client-urls=$(sed -n 's/^ETCD_LISTEN_CLIENT_URLS=//p' fence)" --initial-cluster-state=existing
  elif has_log; then
    rm -f join
    unpark etcd.yaml
  elif [ -e join ]; then
    place_temporary_manifest "--initial-cluster=$(sed -n 's/^ETCD_INITIAL_CLUSTER=//p' join)" --initial-cluster-state=existing
  else
    echo "the member has no data, and its pod would found an empty cluster" >&2
    exit 1
  fi
}

is_pod_listening() { listens "$PEER_PORT" && find_etcd_process; }

# Stops the pod if it is there, and starts a new one, which has no delay from earlier crashes. Prints `listening` once the member does.
restart_pod() {
  stop_api_server 2
  thaw_unit
  stop_etcd_pod 20
  start_member
  wait_until 30 is_pod_listening || find_etcd_process || restart_kubelet
  if wait_until 60 is_pod_listening; then echo listening; fi
}

# Starts the member after the data from before a restore has come back, if there was any.
start_former_member() {
  sync .
  if [ ! -e "$RETIRED" ] && has_log; then restart_pod >/dev/null; fi
}
