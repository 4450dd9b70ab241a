# shellcheck shell=sh disable=SC2154,SC2034
# inputs: INSTALL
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
  list_second_manifests | while IFS= read -r second_manifest; do
    v pod-second-manifest "$second_manifest"
    for pod in etcd kube-apiserver; do
      if ! find_original "$pod.yaml" && defines_pod "$second_manifest" "$pod"; then v pod-misnamed "$pod.yaml $second_manifest"; fi
    done
  done
}

# Reports how kubeadm's manifest starts etcd.
report_pod_options() {
  if ! find_original etcd.yaml; then return 0; fi
  v pod-flags "$(print_manifest_values '- *--' | sed 's/^/--/' | base64 -w 0)"
  v pod-volumes "$(print_manifest_values path: | base64 -w 0)"
  v pod-image "$(print_etcd_image)"
  v pod-run-as "$(grep -E 'runAs(User|Group)' "$original" | base64 -w 0)"
}

# report_missing_etcdutl FOLDER: reports if the pod's programs in that folder have no etcdutl, and the user has provided none.
report_missing_etcdutl() {
  if [ -e "$1/etcd" ] && [ ! -e "$1/etcdutl" ] && [ ! -e "$INSTALL/pod/bin/etcdutl" ]; then v pod-lacks etcdutl; fi
}

# Prints the paths of the logs of etcd's containers, the newest first.
list_pod_logs() { ls -t /var/log/pods/kube-system_etcd-*/etcd/*.log; }

# report_pod_log FILE: reports its end like a unit's journal. Each line begins with the time, the stream and a flag.
report_pod_log() {
  if [ -z "$1" ]; then return 0; fi
  v journal "$(tail -n 4000 "$1" | cut -d ' ' -f 4- | drop_routine_lines | tail -n 80 | base64 -w 0)"
}

# Reports a process `pid` that has not loaded its data yet: only then does etcd open the port for the kubelet's probes. It may be about
# to crash like the container before it.
report_start_of_pod() {
  probe_port=$(tr '\0' '\n' <"/proc/$pid/cmdline" | sed -n 's/^--listen-metrics-urls=.*:\([0-9]\{1,5\}\)$/\1/p' | tail -n 1)
  if [ -z "$probe_port" ] || listens "$probe_port"; then return 0; fi
  v pod-starting yes
  v work "$(work)"
  newest_log=$(list_pod_logs | sed -n 1p) former_log=$(list_pod_logs | sed -n 2p)
  if [ -n "$former_log" ] && [ "${former_log%/*}" = "${newest_log%/*}" ]; then
    v pod-restarted yes
    report_pod_log "$former_log"
  fi
}

# Reports the pod's manifests and its process, and sets `adopted_pid` to that process.
report_static_pod() {
  report_manifests
  report_pod_options
  if systemctl is-active -q kubelet || grep -qsx kubelet /proc/[0-9]*/comm; then v pod-kubelet runs; fi
  if find_etcd_process && start_facts=$(started "$pod_pid"); then
    adopted_pid=$pod_pid
    printf '%s\n' "$start_facts"
    (pid=$pod_pid; report_incoming_snapshot; report_start_of_pod)
    if running_program=$(readlink "/proc/$pod_pid/exe"); then report_missing_etcdutl "/proc/$pod_pid/root${running_program%/*}"; fi
  else
    report_missing_etcdutl "$INSTALL/pod/bin"
    if [ -e "$MANIFESTS/etcd.yaml" ]; then report_pod_log "$(list_pod_logs | sed -n 1p)"; fi
  fi
} 2>/dev/null
