# shellcheck shell=sh disable=SC2046,SC2086
# Functions for the units that systemd stops with the member, but does not start with it. The file `dependents` in the working
# folder lists those that have to run again. A further line with `#` before the name says that the unit kept crashing before.

# listed_dependents: prints them, without those that have run since, and that a user has stopped while the member was running.
listed_dependents() {
  sort -u dependents | while read -r listed; do
    case $listed in '#'*) continue;; esac
    if ! was_stopped_by_user "$listed" 2>/dev/null; then printf '%s\n' "$listed"; fi
  done
}

was_stopped_by_user() {
  if [ "$(systemctl is-active -- "$1")" != inactive ] || ! systemctl is-active -q "$UNIT"; then return 1; fi
  member_began=$(systemctl show -p ActiveEnterTimestampMonotonic --value "$UNIT")
  if [ "$(systemctl show -p ActiveExitTimestampMonotonic --value -- "$1")" -le "$member_began" ]; then return 1; fi
  [ "$(date -d "$(TZ=UTC systemctl show -p ActiveEnterTimestamp --value -- "$1")" +%s)" -gt "$(stat -c %Y dependents)" ]
}

# note_dependents: adds those that run to the list, also if they depend on the member through others. Sets `dependents` to them.
note_dependents() {
  dependents='' crashing='' next_units=$UNIT
  while [ -n "$next_units" ]; do
    # systemd quotes names with a backslash.
    set -- $(systemctl show -p RequiredBy,RequisiteOf,BoundBy,ConsistsOf --value -- $next_units 2>/dev/null | sed 's/"//g; s/\\\\/\\/g')
    next_units=
    for dependent; do
      case $dependent in "$UNIT"|*-ha-marks.service) continue;; *.*) ;; *) continue;; esac
      case " $dependents " in *" $dependent "*) continue;; esac
      case $(systemctl is-active -- "$dependent") in
        active|activating|reloading) dependents="$dependents $dependent" next_units="$next_units $dependent";;
      esac
      if [ "$(systemctl show -p SubState --value -- "$dependent")" = auto-restart ] && ! grep -qsxF -- "$dependent" dependents; then
        crashing="$crashing #$dependent"
      fi
    done
  done
  if [ -z "$dependents" ] && [ ! -e dependents ]; then return; fi
  if ! only_ours .; then return 0; fi
  earlier=$(if [ -s dependents ]; then listed_dependents; sed -n '/^#/p' dependents; fi)
  if [ -z "$earlier$dependents" ]; then rm -f dependents; return; fi
  # A full disk must not keep the member from stopping.
  if printf '%s\n' $earlier $dependents $crashing >.dependents.new; then sync .dependents.new; mv .dependents.new dependents; sync .; fi
}

# stop_dependents: stops them while the member still serves, so that they can give up their locks and leases.
stop_dependents() {
  note_dependents
  if [ -n "$dependents" ]; then systemctl stop -- $dependents 2>/dev/null || :; fi
}

# queue_dependents: has systemd start the listed units, without waiting for them.
queue_dependents() {
  if [ -s dependents ] && only_ours .; then systemctl start --no-block -- $(listed_dependents) 2>/dev/null || :; fi
}
