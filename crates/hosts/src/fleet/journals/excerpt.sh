# shellcheck shell=sh
# inputs: ACCOUNT FILE MAY_BE_POD SINCE UNIT UNTIL WORDS
# Prints the lines of a member's log and of the system's that have one of the WORDS, compressed. Each begins with its time, or has it in
# JSON. Before them comes `begins LINE` with the oldest line that the host has. `# failed` says that the log was not read to its end.
export LC_ALL=C
cd /

journal() { nice journalctl -q -a --no-pager --no-hostname -o short-unix "$@"; }
period() { journal --since "@$SINCE" --until "@$UNTIL" "$@"; }
begins() { printf 'begins %s\n' "$(head -c 4096 | head -n 1)"; }
chosen() { grep -aF -e "$WORDS" -e '# failed' || :; }

# files USER PATH...: the same for logs in files, which may be rotated and compressed.
files() {
  reader=$1; shift
  for file; do
    if [ ! -f "$file" ]; then continue; fi
    as_user "$reader" gzip -cdf "$file" | begins
    if [ "$(stat -L -c %Y "$file")" -ge "$SINCE" ]; then { as_user "$reader" gzip -cdf "$file" || printf '\n# failed\n'; } | chosen; fi
  done
}

{
  if [ -n "$FILE" ]; then
    files "$ACCOUNT" "$FILE"* "${FILE%.*}"-[0-9][0-9][0-9][0-9]-*
  elif [ "$MAY_BE_POD" = true ] && [ "$(systemctl show "$UNIT" -p LoadState --value)" != loaded ]; then
    files root /var/log/pods/kube-system_etcd-*/etcd/*.log*
  else
    [ "$(id -u)" = 0 ] || journal --system -n 0 >/dev/null || echo '# failed'
    # A unit that has only lines of systemd sends its output elsewhere.
    last=$(journal -u "$UNIT" -n 200 | cut -d ' ' -f 2)
    if [ -z "$last" ] || echo "$last" | grep -qv '^systemd\['; then journal --system | begins; fi
  fi
  { period -u "$UNIT" || echo '# failed'; } | chosen
  period _TRANSPORT=kernel + _SYSTEMD_UNIT=chrony.service _SYSTEMD_UNIT=chronyd.service | grep -av ' systemd\[' | chosen
} </dev/null 2>/dev/null | gzip -1
