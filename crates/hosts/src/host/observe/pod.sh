# shellcheck shell=sh disable=SC2154,SC2034
# inputs: DATA
# Facts about a member in a static pod of kubeadm.

# Reports where the manifests of etcd and of the API server are.
report_manifests() {
  v pod-folder "$MANIFESTS"
  if is_in_place etcd.yaml; then v pod-manifest in-place
  elif [ ! -f "$PARKED/etcd.yaml" ]; then v pod-manifest missing
  elif [ -f "$MANIFESTS/etcd.yaml" ]; then v pod-manifest temporary
  else v pod-manifest parked
  fi
  if is_in_place kube-apiserver.yaml; then
    if [ -e "$PARKED/.api-server-was-ready" ]; then v pod-api-server starting; else v pod-api-server in-place; fi
  elif [ -f "$PARKED/kube-apiserver.yaml" ]; then
    v pod-api-server parked
  fi
  list_second_manifests | while IFS= read -r second_manifest; do v pod-second-manifest "$second_manifest"; done
}

# Reports how kubeadm's manifest starts etcd.
report_pod_options() {
  if ! find_original etcd.yaml; then return 0; fi
  v pod-flags "$(sed -n "s/^ *- *[\"']\{0,1\}\(--[^\"' ]*\).*/\1/p" "$original" | base64 -w 0)"
  v pod-image "$(print_etcd_image)"
}

# Reports the end of the newest log of etcd's pod like a unit's journal. Each line begins with the time, the stream and a flag.
report_pod_log() {
  # shellcheck disable=SC2012
  newest_log=$(ls -t /var/log/pods/kube-system_etcd-*/etcd/*.log | head -n 1)
  if [ -z "$newest_log" ]; then return 0; fi
  v journal "$(tail -n 400 "$newest_log" | cut -d ' ' -f 4- | grep -v -e '^[[:space:]]' -e '^{"level":"info"' | tail -n 80 | base64 -w 0)"
}

# Reports the pod's manifests and its process, and sets `adopted_pid` to that process.
report_static_pod() {
  report_manifests
  report_pod_options
  if systemctl is-active -q kubelet || grep -qsx kubelet /proc/[0-9]*/comm; then v pod-kubelet runs; fi
  if find_etcd_process && start_facts=$(started "$pod_pid"); then
    adopted_pid=$pod_pid
    printf '%s\n' "$start_facts"
    (pid=$pod_pid; report_incoming_snapshot)
  elif [ -e "$MANIFESTS/etcd.yaml" ]; then
    report_pod_log
  fi
} 2>/dev/null
