# shellcheck shell=sh disable=SC2034,SC3013
# inputs: DATA
# Finds the manifests and the processes of kubeadm's static pods. Changes nothing.

MANIFESTS=$(sed -n "s/^staticPodPath: *[\"']\{0,1\}\(\/[^\"' ]*[^\"' \/]\).*/\1/p" /var/lib/kubelet/config.yaml 2>/dev/null) || :
MANIFESTS=${MANIFESTS:-/etc/kubernetes/manifests}
# The kubelet runs each manifest in its folder, whatever the name of the file. So the manifests of stopped pods wait beside it.
PARKED=${MANIFESTS%/*}/etcd-ha-parked
# The first line of a manifest that etcd-ha has derived from kubeadm's.
TEMPORARY_MARK='# Temporary manifest of etcd-ha. The original is in the folder etcd-ha-parked.'

# is_temporary FILE
is_temporary() { { IFS= read -r manifest_header <"$1"; } 2>/dev/null && [ "$manifest_header" = "$TEMPORARY_MARK" ]; }

# is_in_place NAME: whether kubeadm's own manifest with that file name is in the kubelet's folder.
is_in_place() { [ -f "$MANIFESTS/$1" ] && ! is_temporary "$MANIFESTS/$1"; }

# find_original NAME: sets `original` to the path of kubeadm's manifest. Fails if there is none. One in the kubelet's folder is newer
# than a parked one.
find_original() {
  original=$PARKED/$1
  if is_in_place "$1"; then original=$MANIFESTS/$1; fi
  [ -f "$original" ]
}

# Prints the image of etcd's pod.
print_etcd_image() {
  if find_original etcd.yaml; then sed -n 's/^[ -]*image: *//p' "$original" | tr -d "\"'" | head -n 1; fi
}

# defines_pod FILE POD: whether a manifest, in YAML or JSON, gives its pod that name.
defines_pod() {
  sed -n '/^metadata:/,/^[a-z]/p' "$1" | grep -Eq "(^|[{,]) *name: *[\"']?$2[\"']?[[:space:]]*(\$|[,}#])" ||
    tr -d ' \t\r\n' <"$1" | grep -q "\"metadata\":{.*\"name\":\"$2\".*\"spec\":"
}

# Prints each further file that defines the pod of etcd or of the API server. The kubelet ignores names that begin with a dot.
list_second_manifests() {
  for other_manifest in "$MANIFESTS"/*; do
    case ${other_manifest##*/} in etcd.yaml|kube-apiserver.yaml|kube-scheduler.yaml|kube-controller-manager.yaml) continue;; esac
    if [ ! -f "$other_manifest" ]; then continue; fi
    if defines_pod "$other_manifest" etcd || defines_pod "$other_manifest" kube-apiserver; then printf '%s\n' "$other_manifest"; fi
  done
}

# is_of_control_plane /proc/PID: whether a process is in a pod with the host's network. Any workload can call itself `etcd`.
is_of_control_plane() {
  [ "$1/ns/net" -ef /proc/1/ns/net ] && grep -s kubepods "$1/cgroup" | grep -qv user.slice
}

# find_pod_process PROGRAM ARGUMENT: sets `pod_pid` to the control plane's process of that program. One of its arguments must match
# the regular expression ARGUMENT. Fails if there is no such process.
find_pod_process() {
  pod_pid=
  for pod_process in /proc/[0-9]*; do
    { read -r pod_program <"$pod_process/comm"; } 2>/dev/null || continue
    if [ "$pod_program" != "$1" ]; then continue; fi
    if is_of_control_plane "$pod_process" && grep -qszxE -e "$2" "$pod_process/cmdline"; then
      pod_pid=${pod_process#/proc/}
      return 0
    fi
  done
  return 1
}

find_etcd_process() { find_pod_process etcd "(--data-dir=)?$DATA/?"; }
find_api_server_process() { find_pod_process kube-apiserver '--etcd-servers.*'; }
