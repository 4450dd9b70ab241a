# shellcheck shell=sh disable=SC2046,SC2086
# inputs: UNIT
# Exits with 0 if another unit would start UNIT again after a stop, and with 1 if only a user or a reboot would.
# Exits with 2 if systemd does not list the related units.
set -f

# related_units PROPERTIES: prints UNIT and all units to which these properties lead from there, also through other units.
related_units() {
  properties=$1 found=" $UNIT " next_units=$UNIT
  while [ -n "$next_units" ]; do
    listed_units=$(systemctl show -p "$properties" --value -- $next_units) || return 1
    # systemd quotes names with a backslash.
    set -- $(printf '%s\n' "$listed_units" | sed 's/"//g; s/\\\\/\\/g')
    next_units=
    for related; do
      case $found in *" $related "*) continue;; esac
      found="$found$related " next_units="$next_units $related"
    done
  done
  printf %s "$found"
}

stopped_with_member=$(related_units RequiredBy,RequisiteOf,BoundBy,ConsistsOf) || exit 2
may_start_member=$(related_units WantedBy,RequiredBy,BoundBy,UpheldBy,TriggeredBy) || exit 2
for other in $may_start_member; do
  case $stopped_with_member in *" $other "*) continue;; esac
  case $(systemctl is-active -- "$other") in inactive|failed) continue;; esac
  case $other in *.timer|*.path|*.socket) exit 0;; esac
  case $(systemctl show -p Restart --value -- "$other") in ''|no) ;; *) exit 0;; esac
  if [ -n "$(systemctl show -p Upholds --value -- "$other")" ]; then exit 0; fi
done
exit 1
