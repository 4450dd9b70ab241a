# shellcheck shell=sh disable=SC2164
# inputs: FILES JOB MAINTENANCE NAME
# Installs the backup job from stdin. FILES has `size:name` for each file. Without files, it removes the job.
units=/etc/systemd/system/$NAME
# Deletes the metrics of the job in the working folder. Old ones would raise alerts.
delete_metrics() { (require_own; path=$(cat metrics) && enter "${path%/*}" && rm -f "$NAME.prom") 2>/dev/null || :; }
# remove_units UNIT...: the first one starts the others.
remove_units() {
  if [ -n "$FILES" ] && [ ! -e "/etc/systemd/system/$1" ]; then return 0; fi
  systemctl disable --quiet "$1" 2>/dev/null || :
  systemctl stop "$@" 2>/dev/null || :
  systemctl reset-failed "$@" 2>/dev/null || :
  for unit in "$@"; do rm -f "/etc/systemd/system/$unit"; done
  systemctl daemon-reload
}
if [ -z "$FILES" ]; then
  remove_units "$NAME.timer" "$NAME.service"
  remove_units "$MAINTENANCE.service"
  (enter "$JOB" && delete_metrics) 2>/dev/null || :
  enter "${JOB%/*}"
  rm -rf "${JOB##*/}"
  exit
fi
umask 077
enter "$JOB" 700
require_own
rm -rf .incoming
mkdir .incoming
for file in $FILES; do
  head -c "${file%:*}" >".incoming/${file#*:}"
  if [ "$(stat -c %s ".incoming/${file#*:}")" != "${file%:*}" ]; then echo "the files arrived incomplete" >&2; exit 1; fi
done
# It stays until the job has worked once.
printf '%s\n' "it was not tried to the end" other >.untried
sync .incoming/* .untried .
if [ "$(cat metrics 2>/dev/null)" != "$(cat .incoming/metrics 2>/dev/null)" ]; then delete_metrics; fi
for file in *; do if [ ! -e ".incoming/$file" ]; then rm -f "$file"; fi; done
mv .incoming/* .
rmdir .incoming
# The arguments become the units to start, and `installed` their files.
set --
installed=
if [ -e unit.timer ]; then
  if [ "$(cat unit.timer)" != "$(cat "$units.timer" 2>/dev/null)" ]; then sh run.sh installed; fi
  install -m 644 unit.service "$units.service"
  install -m 644 unit.timer "$units.timer"
  set -- "$NAME.timer"
  installed="$units.service $units.timer"
else
  remove_units "$NAME.timer" "$NAME.service"
  # Only a round of backups would clear these.
  rm -f .failed .compared
fi
if [ -e unit.maintain ]; then
  install -m 644 unit.maintain "${units%/*}/$MAINTENANCE.service"
  set -- "$@" "$MAINTENANCE.service"
  installed="$installed ${units%/*}/$MAINTENANCE.service"
else
  remove_units "$MAINTENANCE.service"
fi
systemctl enable --quiet "$@"
# shellcheck disable=SC2086
sync . $installed
systemctl restart "$@"
