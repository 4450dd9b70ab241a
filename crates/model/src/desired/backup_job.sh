# shellcheck shell=sh disable=SC2164,SC2154,SC2317,SC2034
# inputs: ACTIVE BACKUP_UNIT FENCE IS_DEFAULT JOB SCHEDULE TARGETS
# Takes a backup if it is this member's turn, and copies it to the targets. A timer runs this on all members at the same time.
# The functions of the scripts in `backup_job/` come before it. The last line of the output says why a run failed.
set -eu
umask 077
export LC_ALL=C

# The job works on its open folder, whose path another user may be able to replace.
enter "$JOB"
require_own
exec 8<.
JOB=/proc/$$/fd/8

# note NAME TEXT [KIND]: for `etcd-ha status`, and for the next run.
note() { printf '%s\n' "$2" ${3:+"$3"} >"$JOB/.new-$$"; mv "$JOB/.new-$$" "$JOB/.$1"; }

# due_time [OPTION]: prints when a backup is due. systemd's last time is in UTC, which a host in that zone may call GMT or +00.
due_time() {
  due=$(systemd-analyze calendar "$@" "$SCHEDULE" 2>/dev/null | sed -n '/ form:/d; s/.*: [A-Za-z]* \([0-9-]* [0-9:]*\) [^ ]*$/\1/p' | tail -n 1)
  if [ -n "$due" ]; then date -u -d "$due" +%s; fi
}

# Prints when the second backup from now is due. systemd before 242 cannot tell.
second_round() { due_time --iterations=2; }

note_due() { due=$(second_round); if [ -n "$due" ]; then note due "$due"; fi; }

# Sets `is_extra` to true unless the timer has started this round. A revocation starts one, too, and so can a user.
note_trigger() {
  is_extra=false
  trigger=$(systemctl show "$BACKUP_UNIT.timer" -p LastTriggerUSecMonotonic --value) || return 0
  if [ "$trigger" = 0 ] || [ "$trigger" = "$(cat "$JOB/.trigger" 2>/dev/null)" ]; then is_extra=true; else note trigger "$trigger"; fi
}

# Takes a backup, unless a member before this one does.
take_in_turn() {
  survey
  if another_took_it; then
    echo "another member has taken the backup of this round" >&2
    move_up_in_queue
    # A member that could not take the next one has to say so now.
    require_age
    plan_space
  else
    take
    go_to_end_of_queue
  fi
}

round() {
  note_trigger
  open_folder round
  trap 'end_turn; close_folder' EXIT
  failed=0
  yield_space
  # During a restore, and after the undo of one on a new host, there is no member to ask.
  if [ ! -e "$FENCE" ] && [ -e "$ACTIVE" ]; then
    begin_turn
    set +e; (set -e; take_in_turn); failed=$?; set -e
  fi
  if [ ! -e "$private/taken" ]; then end_turn; fi
  # The default job has had no trial, and a member that leaves the backup to another one has nothing to prove.
  if [ "$failed" = 0 ] && [ "$IS_DEFAULT" = true ]; then rm -f "$JOB/.untried"; fi
  note_arrival 0 || :
  # Earlier backups have to reach the targets all the more if the member is down.
  for target in $TARGETS; do if deliver "$target"; then note_arrival "$target" || :; else failed=1; fi; done
  if [ -e "$private/taken" ]; then
    if [ "$failed" = 0 ]; then
      announce_backup
      note good "$(cat "$private/taken")"
      note_due
      # The job may have been changed while this one ran.
      if [ "$(job_files)" = "$started_with" ]; then rm -f "$JOB/.untried"; fi
    fi
    rotate
    yield_space
  elif has_replaced_backups; then
    rotate
  fi
  return "$failed"
}

# Goes through the steps of a backup, but keeps none and deletes none.
trial() {
  open_folder trial
  trap close_folder EXIT
  survey
  compare
  plan_space
  if [ -z "$surplus" ]; then snapshot; fi
  for target in $TARGETS; do at_target "$target" try; done
  report
  rm -f "$JOB/.untried"
}

# Checks what a backup needs, without a snapshot.
check() {
  if is_denied; then fail "etcdserver: permission denied"; fi
  if [ -n "$SCHEDULE" ]; then
    open_folder trial
    trap close_folder EXIT
    require_age
    plan_space
  fi
  rm -f "$JOB/.untried"
}

job_files() { cat "$JOB"/* | sha256sum; }

case ${1:-} in
  installed) note_due; reset_deadlines; exit;;
  denied) is_denied; exit;;
  maintain) maintain_forever; exit;;
  trial|check) work=$1;;
  *) work=round;;
esac
started_with=$(job_files)
# A backup does not fail for its metrics. Prometheus alerts if they are old.
trap 'report || :' EXIT
# systemd ends a run that hangs.
trap 'note failed "$(date +%s) it was stopped, or took too long" stopped; exit 1' TERM
set +e
messages=$(set -e; prints_kinds=yes; "$work" 2>&1)
code=$?
without_kinds "$messages"
if [ "$code" = 0 ]; then rm -f "$JOB/.failed"; exit; fi
why=$(printf '%s' "$messages" | tail -n 1 | head -c 300)
kind=$(last_kind "$messages")
note failed "$(date +%s) $why" "$kind"
if [ "$work" != round ] && [ -e "$JOB/.untried" ]; then note untried "$why" "$kind"; fi
exit "$code"
