# shellcheck shell=sh
# Tries the backup job in the environment that systemd gives it. Prints why it fails, or nothing.
if said=$(systemd-run --quiet --wait --collect -p Nice=10 -p RuntimeMaxSec="$LIMIT" "$(command -v flock)" "$JOB" /bin/sh -c "$RUN" 2>&1 </dev/null); then
  exit
fi
{ printf '%s\n' "$said"; cat "$JOB/.untried" || cut -d ' ' -f 2- "$JOB/.failed" || :; echo "it gave no reason"; } 2>/dev/null | grep -a -m 1 .
