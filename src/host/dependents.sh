# shellcheck shell=sh disable=SC2046,SC2086
# Functions for the units that systemd stops with the member, but does not start with it. The file `dependents` in the working
# folder lists those that have to run again.

# note_dependents: adds those that run to the list, also if they depend on the member through others. Sets `dependents` to them.
note_dependents() {
  dependents='' next_units=$UNIT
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
    done
  done
  if [ -n "$dependents" ] && only_ours .; then printf '%s\n' $dependents >>dependents; sync dependents .; fi
}

# stop_dependents: stops them while the member still serves, so that they can give up their locks and leases.
stop_dependents() {
  note_dependents
  if [ -n "$dependents" ]; then systemctl stop -- $dependents 2>/dev/null || :; fi
}

# queue_dependents: has systemd start the listed units, without waiting for them.
queue_dependents() {
  if [ -s dependents ] && only_ours .; then systemctl start --no-block -- $(sort -u dependents) 2>/dev/null || :; fi
}
