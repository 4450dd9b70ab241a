# shellcheck shell=sh
# started PID: prints how a process of etcd was started. It may have a root folder of its own.
started() {
  v started-pid "$1"
  v started-owner "$(stat -c %u:%g "/proc/$1")"
  v started-arguments "$(base64 -w 0 <"/proc/$1/cmdline")"
  v started-variables "$(tr '\0' '\n' <"/proc/$1/environ" | grep -e '^ETCD_' -e '^GO[A-Z]*=' | grep -v '^[^=]*PASSWORD' | base64 -w 0)"
  file=$({ tr '\0' '\n' <"/proc/$1/environ" | sed -n 's/^ETCD_CONFIG_FILE=//p'
    tr '\0' '\n' <"/proc/$1/cmdline" | sed -n -e 's/^--\{0,1\}config-file=//p' -e '/^--\{0,1\}config-file$/{n;p;}'; } | tail -n 1)
  case $file in /*) file=/proc/$1/root$file;; *) file=/proc/$1/cwd/$file;; esac
  if [ -f "$file" ]; then v started-file "$(grep -v '^[^:]*password' "$file" | head -c 262144 | base64 -w 0)"; fi
  program=$(readlink "/proc/$1/exe") || program=
  for file in "${program%/*}/etcdctl" "/proc/$1/root${program%/*}/etcdctl" "$(command -v etcdctl || :)"; do
    if [ -x "$file" ]; then v started-etcdctl "$file"; break; fi
  done
}
