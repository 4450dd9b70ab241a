# shellcheck shell=sh disable=SC2002
# inputs: OPEN_FILES PATHS
# Prints the host's resources, one `key value` per line. PATHS are the inventory's, one per line.
if [ -r /proc/meminfo ]; then
  cat /proc/meminfo | while read -r key value _; do
    case $key in MemTotal:) v memory "$value";; SwapTotal:) v swap "$value";; esac
  done
fi
v zone "$(date +%z)"
if tmp=$(mktemp 2>/dev/null); then rm -f "$tmp"; else v no-temporary yes; fi
# Only systemd knows what it can give a service: the kernel's limit, its own rights and those of its container count.
if [ -d /run/systemd/system ]; then
  # SELinux may refuse to pass a pipe to a service, so the number comes in exit statuses, two digits at a time.
  limit=0
  for place in 1 100 10000; do
    code=0
    systemd-run --quiet --wait --collect --property=LimitNOFILE="$OPEN_FILES" \
      sh -c "n=\$(ulimit -n); exit \$((n >= $OPEN_FILES ? 0 : 100 + n / $place - n / ${place}00 * 100))" </dev/null >/dev/null 2>&1 || code=$?
    case $code in
      0) limit=$OPEN_FILES; break;;
      1??) limit=$((limit + (code - 100) * place));;
      *) limit=; break;;
    esac
  done
  v open-files "$limit"
fi
printf '%s\n' "$PATHS" | while IFS= read -r path; do
  at=$path
  while [ ! -d "$at" ]; do at=${at%/*}; at=${at:-/}; done
  real=$(cd "$at" 2>/dev/null && pwd -P) || continue
  cat /proc/self/mountinfo 2>/dev/null | while read -r _ _ _ _ point rest; do
    # In a variable, since bash does not match a pattern that begins with an empty "${point%/}".
    folder=${point%/}
    case ${real%/}/ in "$folder"/*) v mount "$path $point $rest";; esac
  done || :
done
for file in /run/log/journal/*/system.journal; do if [ -e "$file" ]; then v volatile-journal yes; fi; done
