# shellcheck shell=sh
# Prints the members of etcd on a host, running or not, and signs of products that bring their own. It changes nothing.

# on_host PID PATH: prints the host's path of a file that a process, which may be in a container, has at this one.
on_host() {
  # shellcheck disable=SC3013
  if [ "/proc/$1/root" -ef / ] && { [ -L "$2" ] || [ ! -e "/proc/$1/root$2" ]; } || [ "/proc/$1/root$2" -ef "$2" ]; then printf '%s\n' "$2" | tr -s /; return; fi
  while read -r _ _ device root at _; do
    case $2/ in "${at%/}"/*) inner=${root%/}${2#"${at%/}"};; *) continue;; esac
    while read -r _ _ own top where _; do
      case $own:$inner/ in "$device:${top%/}"/*) path=${where%/}${inner#"${top%/}"};; *) continue;; esac
      # shellcheck disable=SC3013
      if [ "/proc/$1/root$2" -ef "$path" ]; then printf '%s\n' "$path"; return; fi
    done </proc/self/mountinfo
  done <"/proc/$1/mountinfo"
}

entries() { find "$2" -mindepth 1 -maxdepth 1 ! -path '*[[:cntrl:]]*' 2>/dev/null | head -n 200 | while IFS= read -r path; do v "$1" "$path"; done; }

# folders DATA WAL
folders() {
  v data "$1"
  v wal "$2"
  entries in-data "$1"
  entries beside-wal "${2%/*}"
}
unit() {
  systemctl show "$1" -p MainPID,FragmentPath,UnitFileState | while IFS= read -r line; do v unit "$line"; done
  v unit-text "$(systemctl cat "$1" 2>/dev/null | base64 -w 0)"
  v inherited-variable-names "$(systemctl show-environment 2>/dev/null | cut -s -d = -f 1 | base64 -w 0)"
}
# member PID DATABASE WAL GROUP UNIT
member() {
  started "$1"
  v started-folder "$(readlink "/proc/$1/cwd")"
  data=$(on_host "$1" "$2") wal=$(on_host "$1" "$3")
  folders "${data%/member/snap/db}" "${wal%/*}"
  # Only the names, since a value may be a secret. Its line breaks become spaces first.
  v variable-names "$(tr '\n\0' ' \n' <"/proc/$1/environ" | cut -s -d = -f 1 | base64 -w 0)"
  v program "$(readlink "/proc/$1/exe")"
  v user "$(stat -c %U "/proc/$1")"
  if grep -qa HA_GENERATION= "/proc/$1/environ"; then v ours yes; fi
  # shellcheck disable=SC3013
  if [ ! "/proc/$1/root" -ef / ]; then v own-root yes; fi
  v group "$4"
  if [ -n "$5" ]; then unit "$5"; fi
}
# running PID: prints the member whose files a process has open. A process that ends meanwhile leaves its member to `stopped`.
running() {
  database='' log=''
  for file in "/proc/$1"/fd/*; do
    if [ ! -f "$file" ]; then continue; fi
    target=$(readlink "$file") || continue
    # A member serves from deleted files for a while. If other data has taken their place, its next start uses that.
    if [ ! -e "${target% (deleted)}" ]; then target=${target% (deleted)}; fi
    case $target in
      */member/snap/db) database=$target;;
      *.wal) bytes=$(wal_head 1024 "$file" | base64 -w 0); if [ -n "$bytes" ]; then log=$target identity=$bytes; fi;;
    esac
  done
  if [ -z "$database" ] || [ -z "$log" ]; then return 0; fi
  find_control_group "$1"
  group=$control_group
  case $group in */user@*) service='';; *.service) service=${group##*/};; *) service='';; esac
  # Before `||`, the shell would go on after a failure inside `member`.
  set +e; found=$(set -e; member "$1" "$database" "$log" "$group" "$service"); status=$?; set -e
  if ! is_running "$1"; then return 0; fi
  if [ "$status" != 0 ]; then return "$status"; fi
  v member "$identity"
  printf '%s\n' "$found"
  seen="$seen $service"
  case $group in *kubepods*) seen="$seen pod";; esac
}
# The members that do not run: units that would start etcd, and the static pod of kubeadm.
stopped() {
  for file in /etc/systemd/system/*.service /etc/systemd/system/*.wants/*.service /usr/lib/systemd/system/*.service /lib/systemd/system/*.service; do
    case ${file##*/} in *@.service) ;; *etcd*) echo "${file##*/}";; esac
  done | { cat; grep -ls '^ExecStart=.*etcd' /etc/systemd/system/*.service /usr/lib/systemd/system/*.service | sed 's,.*/,,'
    systemctl list-units --all --plain --no-legend '*etcd*.service' | cut -d ' ' -f 1; } 2>/dev/null | sort -u | while read -r name; do
    case $name in *-ha-marks.service) continue;; esac
    # An alias has the name of another unit.
    case " $seen " in *" $name "*) continue;; esac
    [ "$(systemctl show "$name" -p Id --value 2>/dev/null)" = "$name" ] || continue
    found=$(configured "$name") || continue
    printf 'member \n%s\n' "$found"
    v user "$(systemctl show "$name" -p User --value)"
    v group "/$name"
    unit "$name"
    if grep -qs 'Written by etcd-ha' "/etc/systemd/system/$name"; then v ours yes; fi
  done
  file=/etc/kubernetes/manifests/etcd.yaml
  if [ ! -f $file ] || grep -qs etcd-ha-temporary-manifest $file; then file=/etc/kubernetes/etcd-ha-parked/etcd.yaml; fi
  case " $seen " in *' pod '*) ;; *) if [ -f $file ]; then
    v member ''
    v started-arguments "$({ echo etcd; sed -n 's/^ *- \(--.*\)/\1/p' $file; } | tr '\n' '\0' | base64 -w 0)"
    v started-version "$(sed -n 's/^ *image: .*:v\{0,1\}\([0-9.]*\).*/\1/p' $file | head -n 1)"
    v group /kubepods
  fi;; esac
}
# data_folder DATA [WAL]: what the folders of a member without a process have.
data_folder() {
  data=$(readlink -m "$1") wal=$(readlink -m "${2:-$1/member/wal}") newest=''
  folders "$data" "$wal"
  for file in "$wal"/*.wal; do if is_numbered "$file"; then newest=$file; fi; done
  if [ -n "$newest" ]; then v log "$(wal_head 1024 "$newest" | base64 -w 0)"; fi
}
survey() {
  seen=''
  v hostname "$(uname -n)"
  for process in /proc/[0-9]*; do
    { read -r name <"$process/comm"; } 2>/dev/null || continue
    case $name in k3s*|pd-server) v sign "$name"; continue;; *etcd*) ;; *) continue;; esac
    running "${process#/proc/}"
  done
  stopped
  for path in /var/lib/*etcd* /var/lib/*etcd*/* /data/*etcd*; do if [ -d "$path/member" ]; then v data-folder "$path"; fi; done
  for path in /var/lib/rancher/k3s/server /var/lib/rancher/rke2/server /var/lib/k0s /etc/kubernetes/static-pod-resources; do
    if [ -d "$path" ]; then v sign "$path"; fi
  done
}

# certificates PID ROOT NAME=PATH...: where these files of a process are, their certificates, and the files beside them. ROOT is `own`
# for a process in a container.
certificates() {
  pid=$1 whose=$2; shift 2
  for file in "$@"; do
    if ! { found=$(on_host "$pid" "${file#*=}" 2>/dev/null) && is_running "$pid"; }; then
      if [ "$whose" = own ]; then echo 'the container of etcd has ended meanwhile; run this command again' >&2; exit 1; fi
      found=$(on_host 1 "${file#*=}")
    fi
    if [ ! -f "$found" ]; then continue; fi
    v file "${file%%=*} $(sed -n '/-BEGIN CERTIFICATE-/,/-END CERTIFICATE-/p' "$found" | base64 -w 0) $found"
    entries beside "${found%/*}/"
  done
}
