# shellcheck shell=bash disable=SC2016
# `bench kubeadm`, which tests/lab/bench includes.

# on_control_plane SCRIPT [FILE]: runs a script on all three nodes at once, with the file as its input.
on_control_plane() {
  local host pids=()
  for host in $(addresses 3); do
    ssh -o BatchMode=yes -o IdentitiesOnly=yes -i "$BASE/$LAB_ID/id_ed25519" -o UserKnownHostsFile="$BASE/$LAB_ID/known_hosts" \
      "root@$host" "set -e; ADDRESS=$host; $1" <"${2:-/dev/null}" & pids+=($!)
  done
  for host in "${pids[@]}"; do wait "$host" || return; done
}

wait_for_writes() {
  on_control_plane 'until kubectl --server https://$ADDRESS:6443 --request-timeout 3s annotate --overwrite namespace default by=$$; do sleep 0.5; done'
}

restore_with_tool() { ha restore "$WORK/kubeadm.db" --again --yes-restore bench && wait_for_writes; }

# restore_by_script COMMAND: a runbook without checks. The command runs once the manifests are out of the kubelet's folder.
restore_by_script() {
  local peers
  peers=$(addresses 3 | awk '{ printf "%snode%02d=https://%s:2380", (NR > 1 ? "," : ""), NR, $1 }')
  on_control_plane "PEERS=$peers TOKEN=$RANDOM BUMP=${EPOCHSECONDS}00000"'; cat >/root/snapshot.db; rm -rf /var/lib/etcd-new
    /proc/$(pgrep -x etcd)/root/usr/local/bin/etcdutl snapshot restore /root/snapshot.db --data-dir /var/lib/etcd-new --name $(hostname) \
      --initial-cluster $PEERS --initial-cluster-token $TOKEN --initial-advertise-peer-urls https://$ADDRESS:2380 \
      --bump-revision $BUMP --mark-compacted' "$WORK/kubeadm.db" &&
    on_control_plane "cd /etc/kubernetes/manifests; mv kube-apiserver.yaml etcd.yaml ..; $1; while pgrep -x 'etcd|kube-apiserver'; do sleep 0.2; done" &&
    on_control_plane 'rm -r /var/lib/etcd/member; mv /var/lib/etcd-new/member /var/lib/etcd; cd /etc/kubernetes; mv etcd.yaml kube-apiserver.yaml manifests' &&
    wait_for_writes
}

adopt_control_plane() {
  took "$BINARY" adopt "$(addresses 1)" --cluster bench --file "$WORK/bench.yaml" --identity "$BASE/$LAB_ID/id_ed25519" \
    --known-hosts "$BASE/$LAB_ID/known_hosts" >/dev/null
}

kubeadm() {
  local ours=() waiting=() killing=()
  trap 'tests/lab/kubeadm down; rm -rf "$WORK"' EXIT
  HOME=$OWN_HOME LAB_ARCHIVES=${ARCHIVE%/*/*} took tests/lab/kubeadm up "$VERSION" >/dev/null
  adopt_control_plane
  echo "release: { archive: $ARCHIVE }" >>"$WORK/bench.yaml"
  (cd "$WORK" && took ha backup >/dev/null && cp bench-*.db kubeadm.db)
  # In the pauses, the kubelets and the controllers open their watches again.
  for _ in $(seq "$1"); do
    sleep 20; ours+=("$(took restore_with_tool)")
    sleep 20; waiting+=("$(took restore_by_script :)")
    sleep 20; killing+=("$(took restore_by_script "pkill -KILL -x 'etcd|kube-apiserver'")")
    adopt_control_plane
  done
  row "restore, until all API servers write" "${ours[@]}" -- "${waiting[@]}"
  row "beside a script that kills the pods" "${ours[@]}" -- "${killing[@]}"
}
