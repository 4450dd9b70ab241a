# shellcheck shell=sh disable=SC3013
# Functions that find out whether sudo writes the input or the output of this script into its I/O log.

# sudo_relays DESCRIPTOR: whether the root shell has another file there than sudo, which then copies the data. Sets `sudo_pid`.
sudo_relays() {
  sudo_parent=$PPID sudo_pid=
  while read -r sudo_name <"/proc/$sudo_parent/comm" && [ "$sudo_name" = sudo ]; do
    sudo_pid=$sudo_parent
    while read -r sudo_key sudo_value; do
      if [ "$sudo_key" = PPid: ]; then sudo_parent=$sudo_value; fi
    done <"/proc/$sudo_pid/status"
  done 2>/dev/null
  [ -n "$sudo_pid" ] && [ ! "/proc/$$/fd/$1" -ef "/proc/$sudo_pid/fd/$1" ]
}

# sudo_logs_terminal FILE OPTION TAG: whether sudo has this file of its log open, or sends that part to a log server.
sudo_logs_terminal() (
  set +f
  has_connection=
  for file in "/proc/$sudo_pid"/fd/*; do
    if [ ! -f "$file" ] && [ ! -S "$file" ]; then continue; fi
    file=$(readlink "$file") || continue
    case $file in
      */"$1"|*/"$1 (deleted)") exit 0;;
      socket:*) file=${file#*\[}; if grep -qs " ${file%\]} " /proc/net/tcp /proc/net/tcp6; then has_connection=yes; fi;;
    esac
  done
  [ -n "$has_connection" ] || exit 1
  # A log server may get only events, so the user's settings decide. If they cannot be read, the log counts as enabled.
  settings=$(sudo -n -l -U "${SUDO_USER:-}" 2>/dev/null </dev/null) || exit 0
  is_logged=
  set -f
  for word in $settings; do
    case ${word%,} in
      "log_$1"|"$2"|"$3:") is_logged=yes;;
      "!log_$1"|"!$2"|"NO$3:") is_logged=;;
    esac
  done
  [ -n "$is_logged" ]
)

# sudo relays a pipe only for its log. With `use_pty`, it relays a terminal also without a log.
input_logged() {
  sudo_relays 0 && { [ -z "$ON_TERMINAL" ] || sudo_logs_terminal ttyin log_input LOG_INPUT; }
}
output_logged() {
  { sudo_relays 1 || sudo_relays 2; } && { [ -z "$ON_TERMINAL" ] || sudo_logs_terminal ttyout log_output LOG_OUTPUT; }
}

# refuse_logged_output: ends a script before it prints secrets into the log. sudo_log.rs knows the line and the status.
refuse_logged_output() {
  if output_logged; then echo etcd-ha-output-logged; exit 93; fi
}
