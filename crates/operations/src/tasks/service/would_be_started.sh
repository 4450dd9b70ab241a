# shellcheck shell=sh disable=SC2046,SC2086
# inputs: UNIT
# Exits with 0 if another unit would start UNIT again after a stop, and with 1 if only a user or a reboot would.
set -f

# related_units PROPERTIES: prints UNIT and all units to which these properties lead from there, also through other units.
related_units() {
  properties=$1 found=" $UNIT " next_units=$UNIT
  while [ -n "$next_units" ]; do
    # systemd quotes names with a backslash.
    set -- $(systemctl show -p "$properties" --value -- $next_units | sed 's/"//g; s/\\\\/\\/g')
    next_units=
    for related; do
      case $found in *" $related "*) continue;; esac
      found="$found$related " next_units="$next_units $related"
    done
  done
  printf %s "$found"
}

stopped_with_member=$(related_units RequiredBy,RequisiteOf,BoundBy,ConsistsOf)
for other in $(related_units WantedBy,RequiredBy,BoundBy,UpheldBy,TriggeredBy); do
  case $stopped_with_member in *" $other "*) continue;; esac
  case $(systemctl is-active -- "$other") in inactive|failed) continue;; esac
  case $other in *.timer|*.path|*.socket) exit 0;; esac
  case $(systemctl show -p Restart --value -- "$other") in ''|no) ;; *) exit 0;; esac
  if [ -n "$(systemctl show -p Upholds --value -- "$other")" ]; then exit 0; fi
done
exit 1
