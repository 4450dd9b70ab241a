# shellcheck shell=sh disable=SC2154,SC2164
# inputs: POD_FOLDER
# Keeps a copy of the programs of etcd's pod in POD_FOLDER/bin, so that they can run while the pod is down.

# is_copied FOLDER PROGRAM: whether the working folder has that program with the same size and time.
is_copied() { [ "$(stat -L -c '%s %Y' "$1/$2")" = "$(stat -c '%s %Y' "$2" 2>/dev/null || echo none)" ]; }

# copy_programs_from FOLDER: copies etcd, etcdctl and etcdutl into the working folder, unless their sizes and times are the same there.
copy_programs_from() {
  for program in etcdutl etcdctl etcd; do
    # Some images have no etcdutl. One that the user has put here stays until the image changes.
    if [ "$program" = etcdutl ] && [ ! -e "$1/etcdutl" ] && [ -e "$1/etcd" ]; then
      if [ -e etcd ] && ! is_copied "$1" etcd; then rm -f etcdutl; fi
      continue
    fi
    if is_copied "$1" "$program"; then continue; fi
    install -p -m 755 "$1/$program" ".$program.$$" || { rm -f ".$program.$$"; return 1; }
    sync ".$program.$$"
    mv -T ".$program.$$" "$program"
  done
}

# Copies the programs out of the pod's image, which containerd has even if the pod is down.
copy_programs_from_image() {
  image=$(print_etcd_image)
  if [ -z "$image" ] || ! command -v ctr >/dev/null; then return 1; fi
  mount_point=$(mktemp -d /run/etcd-ha-image.XXXXXX)
  copy_status=1
  if ctr -n k8s.io images mount "$image" "$mount_point" >/dev/null 2>&1; then
    if copy_programs_from "$mount_point/usr/local/bin"; then copy_status=0; fi
    ctr -n k8s.io images unmount --rm "$mount_point" >/dev/null 2>&1 || :
  fi
  rmdir "$mount_point" || :
  return "$copy_status"
}

# Brings the copy up to date. If neither the pod nor its image can be read, an earlier copy will do.
copy_pod_programs() (
  enter "$POD_FOLDER/bin" 755
  require_own
  if find_etcd_process && running_program=$(readlink "/proc/$pod_pid/exe"); then
    if copy_programs_from "/proc/$pod_pid/root${running_program%/*}"; then exit 0; fi
  fi
  if copy_programs_from_image || [ -x etcd ]; then exit 0; fi
  echo "neither etcd's pod nor its image can be read; put etcd, etcdctl and etcdutl of the pod's version into $POD_FOLDER/bin" >&2
  exit 1
) </dev/null

# note_cluster_id ID: tells the backup job to which cluster the member has to belong. A new cluster may have a lower revision.
note_cluster_id() (
  enter "$POD_FOLDER" 755
  require_own
  if grep -qsx "HA_CLUSTER_ID=$1" etcd.conf; then exit 0; fi
  rm -f revision
  echo "HA_CLUSTER_ID=$1" >.etcd.conf.new
  sync .etcd.conf.new
  mv -T .etcd.conf.new etcd.conf
)

# link_certificate NAME FILE: lets the backup job find one of kubeadm's files. A link follows each renewal.
link_certificate() (
  enter "$POD_FOLDER/ssl" 755
  require_own
  ln -sfn "$2" "$1"
)
