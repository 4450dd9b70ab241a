# shellcheck shell=sh disable=SC2034,SC3013
# inputs: DATA
# Finds the manifests and the processes of kubeadm's static pods. Changes nothing.

MANIFESTS=$(sed -n "s/^staticPodPath: *[\"']\{0,1\}\(\/[^\"' ]*[^\"' \/]\).*/\1/p" /var/lib/kubelet/config.yaml 2>/dev/null) || :
MANIFESTS=${MANIFESTS:-/etc/kubernetes/manifests}
# The kubelet runs each manifest in its folder, whatever the name of the file. So the manifests of stopped pods wait beside it.
PARKED=${MANIFESTS%/*}/etcd-ha-parked
# This flag marks a manifest that etcd-ha has derived from kubeadm's. It has no effect on a member of an existing cluster, and unlike
# a comment, it outlasts each editor.
TEMPORARY_MARK=--initial-cluster-token=etcd-ha-temporary-manifest

# is_temporary FILE
is_temporary() { grep -qsF -e "$TEMPORARY_MARK" "$1"; }

# is_in_place NAME: whether kubeadm's own manifest with that file name is in the kubelet's folder.
is_in_place() { [ -f "$MANIFESTS/$1" ] && ! is_temporary "$MANIFESTS/$1"; }

# find_original NAME: sets `original` to the path of kubeadm's manifest. Fails if there is none. One in the kubelet's folder is newer
# than a parked one.
find_original() {
  original=$PARKED/$1
  if is_in_place "$1"; then original=$MANIFESTS/$1; fi
  [ -f "$original" ]
}

# print_manifest_values PREFIX: prints the word after each such beginning of a line in etcd's manifest, without quotes and comments.
print_manifest_values() {
  if find_original etcd.yaml; then tr -d "\"'\r" <"$original" | sed -n "s/^ *\(- *\)\{0,1\}$1 *\([^ ]*\).*/\2/p"; fi
}

print_etcd_image() { print_manifest_values image: | head -n 1; }

# defines_pod FILE POD: whether a manifest, in YAML or JSON, gives its pod that name. A label `name` is indented further.
defines_pod() {
  indentation=$(sed -n '/^metadata:/,$s/^\(  *\)[a-z].*/\1/p' "$1" | head -n 1)
  sed -n '/^metadata:/,/^[a-z]/p' "$1" | grep -Eq "(^$indentation|^metadata:.*[{,] *)name: *[\"']?$2[\"']?[[:space:]]*(\$|[,}#])" ||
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

# The pod may see the data folder under another path than the host.
data_in_pod=$(print_manifest_values --data-dir= 2>/dev/null | tail -n 1)
find_etcd_process() { find_pod_process etcd "(--data-dir=)?($DATA|${data_in_pod:-$DATA})/?"; }
find_api_server_process() { find_pod_process kube-apiserver '--etcd-servers.*'; }
