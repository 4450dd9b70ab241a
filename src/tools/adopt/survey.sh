# shellcheck shell=sh
# Prints the members of etcd that run on a host, and signs of products that bring their own. It changes nothing.

# on_host PID PATH: prints the host's path of a file that a process, which may be in a container, has at this one.
on_host() {
  case $2 in /*) ;; *) set -- "$1" "$(readlink "/proc/$1/cwd")/${2#./}";; esac
  # shellcheck disable=SC3013
  if [ "/proc/$1/root" -ef / ] && [ -L "$2" ] || [ "/proc/$1/root$2" -ef "$2" ]; then printf '%s\n' "$2" | tr -s /; return; fi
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

# member PID DATABASE WAL
member() {
  v member "$(head -c 1024 "$3" | base64 -w 0)"
  started "$1"
  data=$(on_host "$1" "$(readlink "$2")") wal=$(on_host "$1" "$(readlink "$3")")
  v data "${data%/member/snap/db}"
  v wal "${wal%/*}"
  entries in-data "${data%/member/snap/db}"
  entries beside-wal "${wal%/*/*}"
  v program "$(readlink "/proc/$1/exe")"
  v user "$(stat -c %U "/proc/$1")"
  if grep -qa HA_GENERATION= "/proc/$1/environ"; then v ours yes; fi
  # shellcheck disable=SC3013
  if [ ! "/proc/$1/root" -ef / ]; then v own-root yes; fi
  group=$(sed -n -e 's/^[0-9]*:name=systemd://p' -e 's/^0:://p' "/proc/$1/cgroup" | head -n 1)
  v group "$group"
  case $group in
    */user@*) ;;
    *.service)
      systemctl show "${group##*/}" -p MainPID,FragmentPath | while IFS= read -r line; do v unit "$line"; done
      v unit-text "$(systemctl cat "${group##*/}" 2>/dev/null | base64 -w 0)";;
  esac
}

survey() {
  for process in /proc/[0-9]*; do
    { read -r name <"$process/comm"; } 2>/dev/null || continue
    case $name in k3s*|pd-server) v sign "$name"; continue;; *etcd*) ;; *) continue;; esac
    database='' log=''
    for file in "$process"/fd/*; do
      if [ ! -f "$file" ]; then continue; fi
      case $(readlink "$file") in */member/snap/db) database=$file;; *.wal) log=$file;; esac
    done
    if [ -n "$database" ] && [ -n "$log" ]; then member "${process#/proc/}" "$database" "$log"; fi
  done
  for path in /var/lib/rancher/k3s/server /var/lib/rancher/rke2/server /var/lib/k0s /etc/kubernetes/static-pod-resources; do
    if [ -d "$path" ]; then v sign "$path"; fi
  done
}

# certificates PID NAME=PATH...: where these files of a process are, their certificates, and the files beside them.
certificates() {
  pid=$1; shift
  for file in "$@"; do
    found=$(on_host "$pid" "${file#*=}")
    if [ ! -f "$found" ]; then continue; fi
    v file "${file%%=*} $(sed -n '/-BEGIN CERTIFICATE-/,/-END CERTIFICATE-/p' "$found" | base64 -w 0) $found"
    entries beside "${found%/*}/"
  done
}
