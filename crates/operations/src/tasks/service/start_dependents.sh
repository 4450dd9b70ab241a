# shellcheck shell=sh disable=SC2086
# inputs: LIMIT
# Starts the listed units, and prints those that are not active within LIMIT seconds. Each is tried once, so the list ends here.
require_own
stop_dependents_timer
units=$(listed_dependents)
if [ -z "$units" ]; then rm -f dependents; exit 0; fi
systemctl reset-failed -- $units 2>/dev/null || :
timeout "$LIMIT" systemctl start -- $units 2>/dev/null || :
# A unit of the type `simple` is active before its program has had the time to fail.
sleep 1
for unit in $units; do
  if grep -qxF -- "#$unit" dependents; then continue; fi
  state=$(systemctl show -p LoadState,ActiveState,Type -- "$unit")
  case $state in *ActiveState=active*|*ActiveState=reloading*|*LoadState=not-found*|*LoadState=masked*) continue;; esac
  case $state in *Type=oneshot*) case $state in *ActiveState=inactive*) continue;; esac;; esac
  printf '%s\n' "$unit"
done
rm -f dependents
