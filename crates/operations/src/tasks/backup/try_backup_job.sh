# shellcheck shell=sh
# inputs: JOB LIMIT RUN
# Tries the backup job in the environment that systemd gives it. Prints why it fails and, on a second line, the kind
# of the failure. Prints nothing if it works.
if said=$(systemd-run --quiet --wait --collect -p Nice=10 -p RuntimeMaxSec="$LIMIT" "$(command -v flock)" "$JOB" /bin/sh -c "$RUN" 2>&1 </dev/null); then
  exit
fi
if printf '%s\n' "$said" | grep -a -m 1 .; then echo other; exit; fi
noted=$({ cat "$JOB/.untried" || cut -d ' ' -f 2- "$JOB/.failed" || :; } 2>/dev/null)
if [ -n "$(printf '%s\n' "$noted" | head -n 1)" ]; then printf '%s\n' "$noted"; else printf '%s\n' "it gave no reason" other; fi
