# shellcheck shell=sh
started_file() { if [ -f "$1" ]; then v started-file "$(grep -v '^[^:]*password' "$1" | head -c 262144 | base64 -w 0)"; fi; }
is_binary() { [ -f "$1" ] && [ "$(head -c 4 "$1" | tail -c 3 | tr -d '\0')" = ELF ]; }
# started_version PROGRAM USER: asks the program, with no more rights than it has as a member.
started_version() {
  v started-version "$(as_user "$2" timeout 5 env -i /proc/self/fd/6 --version 6<"$1" </dev/null 2>/dev/null | sed -n 's/^etcd Version: //p')"
}
# is_running PID: a process loses its arguments first when it ends, and its folder in /proc last.
is_running() { grep -qsa . "/proc/$1/cmdline"; }
# find_control_group PID: sets `control_group` to the group into which systemd or a container runtime has put the process. cgroups v1
# has a line for each controller, and most of them say `/`. A host with v2 may have an unused hierarchy `name=systemd`.
find_control_group() {
  named_group='' unified_group=''
  {
    while IFS=: read -r _ controllers group_path; do
      if [ "$group_path" = / ]; then continue; fi
      case $controllers in name=systemd) named_group=$group_path;; '') unified_group=$group_path;; esac
    done <"/proc/$1/cgroup"
  } 2>/dev/null || :
  control_group=${named_group:-${unified_group:-/}}
}
# started PID: prints how a process of etcd was started. It may have a root folder of its own. Fails if the process ends meanwhile.
started() {
  v started-pid "$1"
  v started-owner "$(stat -c %u:%g "/proc/$1")"
  v started-arguments "$(base64 -w 0 <"/proc/$1/cmdline")"
  v started-variables "$(tr '\0' '\n' <"/proc/$1/environ" | grep -e '^ETCD_' -e '^GO[A-Z]*=' | grep -v '^[^=]*PASSWORD' | base64 -w 0)"
  file=$({ tr '\0' '\n' <"/proc/$1/environ" | sed -n 's/^ETCD_CONFIG_FILE=//p'
    tr '\0' '\n' <"/proc/$1/cmdline" | sed -n -e 's/^--\{0,1\}config-file=//p' -e '/^--\{0,1\}config-file$/{n;p;}'; } | tail -n 1)
  case $file in /*) file=/proc/$1/root$file;; *) file=/proc/$1/cwd/$file;; esac
  started_file "$file"
  # The 22nd field is the start in hundredths of a second since the boot. The name before it may have spaces.
  read -r up _ </proc/uptime
  age=$((${up%.*} - $(sed 's/.*) //' "/proc/$1/stat" | cut -d ' ' -f 20) / 100))
  if [ -f "$file" ] && [ "$(stat -L -c %Y "$file")" -gt $(($(date +%s) - age + 2)) ]; then v started-file-is-newer yes; fi
  program=$(readlink "/proc/$1/exe") || program=
  # shellcheck disable=SC3013
  if [ "/proc/$1/root" -ef / ]; then
    v started-program "${program% (deleted)}"
    started_version "/proc/$1/exe" "$(stat -c %u "/proc/$1")"
  else
    started_version "/proc/$1/exe" nobody
  fi
  for file in "${program%/*}/etcdctl" "/proc/$1/root${program%/*}/etcdctl" "$(command -v etcdctl || :)"; do
    if [ -x "$file" ]; then v started-etcdctl "$file"; break; fi
  done
  is_running "$1"
}
# report_other_data_folders DATA: reads options of etcd in any form, and prints each absolute `data-dir` that does not lead to DATA.
report_other_data_folders() {
  tr -d "\"'" | sed -nE 's/.*(data-dir|ETCD_DATA_DIR)[=: ]+(\/[^ ]*).*/\2/p' | while read -r named_folder; do
    # shellcheck disable=SC3013
    if ! [ "$named_folder" -ef "$1" ]; then v started-other-folder "$named_folder"; fi
  done
}
# configured UNIT [DATA]: prints how a unit would start etcd, directly or through a script. Fails if it does not.
configured() (
  set -f
  show=$(systemctl show "$1" -p ExecStart,Environment,EnvironmentFiles,User,Group,WorkingDirectory 2>/dev/null) || exit
  property() { printf '%s\n' "$show" | sed -n "s/^$1=//p"; }
  command=$(property ExecStart | sed -n 's/.* argv\[\]=\(.*\) ; ignore_errors=.*/\1/p' | tail -n 1) first=${command%% *}
  if [ -f "$first" ] && ! is_binary "$first"; then command=$(grep -v '^ *#' "$first" | head -c 65536); fi
  program=''
  for word in $(printf '%s' "$command" | tr -d "\"'"); do
    case ${word##*/} in etcd|etcd[0-9]*|etcd-[v0-9]*) ;; *) continue;; esac
    program=$(command -v -- "$word") || program=$word
    if is_binary "$program" || { [ "$word" = "$first" ] && [ ! -e "$program" ]; }; then break; fi
    program=''
  done
  [ -n "$program" ] || exit
  files=$(property EnvironmentFiles | while read -r file _; do if [ -f "$file" ]; then head -c 65536 "$file"; echo; fi; done | grep -v '^[^=]*PASSWORD') || :
  v started-unit "$(printf '%s\0' "$word" "$command" "$(property Environment)" "$files" | base64 -w 0)"
  account=$(property User) folder=$(property WorkingDirectory)
  v started-owner "$(id -u "${account:-root}" 2>/dev/null):$(id -g "${account:-root}" 2>/dev/null)"
  v started-folder "/${folder#*/}"
  file=$({ { property Environment | tr ' ' '\n'; printf '%s\n' "$files"; } | sed -n 's/^ETCD_CONFIG_FILE=//p'
    printf '%s\n' "$command" | tr -s '\\ \n' '\n' | sed -n -e 's/^--\{0,1\}config-file=//p' -e '/^--\{0,1\}config-file$/{n;p;}'; } | tr -d "\"'" | tail -n 1)
  case $file in /*) ;; *) file=/${folder#*/}/$file;; esac
  started_file "$file"
  if [ -d "${2:-}" ]; then
    { printf '%s\n' "$show" "$command" "$files"; if [ -f "$file" ]; then head -c 262144 "$file"; fi; } | report_other_data_folders "$2"
  fi
  if [ -f "$program" ]; then v started-program "$program"; started_version "$program" "${account:-root}"; fi
  for file in "${program%/*}/etcdctl" "$(command -v etcdctl || :)"; do
    if [ -x "$file" ]; then v started-etcdctl "$file"; break; fi
  done
)
# shared_logs FILE...: prints another file in the folder of each log. Rotated logs begin with the log's name.
shared_logs() {
  for file; do
    stem=${file##*/}
    for other in "${file%/*}"/*; do
      case ${other##*/} in "${stem%.*}"*|lost+found) continue;; esac
      if [ -e "$other" ]; then v beside-log "$other"; break; fi
    done
  done
}
