# shellcheck shell=sh disable=SC2046,SC2086
# inputs: TIMER UNIT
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
  if ! printf '%s\n' $earlier $dependents $crashing >.dependents.new; then
    printf '%s\n' "cannot write $PWD/dependents; free space there, or stop and start these units yourself:$dependents" >&2
    return 1
  fi
  sync .dependents.new; mv .dependents.new dependents; sync .
}

# stop_dependents: stops them while the member still serves, so that they can give up their locks and leases.
stop_dependents() {
  # A full disk must not prevent a rollback or a removal.
  note_dependents 2>/dev/null || :
  if [ -n "$dependents" ]; then systemctl stop -- $dependents 2>/dev/null || :; fi
}

# queue_dependents: has systemd start the listed units, without waiting for them.
queue_dependents() {
  if [ -s dependents ] && only_ours .; then
    systemctl start --no-block -- $(listed_dependents) 2>/dev/null || :
    stop_dependents_timer
  fi
}

# start_dependents_timer SECONDS: starts the listed units after that time if the member runs. The controller may be gone by then.
start_dependents_timer() {
  if [ ! -s dependents ] || ! only_ours .; then return; fi
  stop_dependents_timer
  systemd-run --quiet --collect --unit="$TIMER-dependents" --description='starts the units that depend on etcd' --on-active="$1" \
    --timer-property=AccuracySec=1s --property="ExecStartPre=$(command -v systemctl) is-active -q $UNIT" \
    systemctl start --no-block -- $(listed_dependents)
}

stop_dependents_timer() {
  if [ -s dependents ]; then systemctl stop "$TIMER-dependents.timer" 2>/dev/null || :; fi
}
