# shellcheck shell=sh disable=SC2164
# inputs: FILES JOB NAME
# Installs the backup job from stdin. FILES has `size:name` for each file. Without files, it removes the job.
units=/etc/systemd/system/$NAME
# Deletes the metrics of the job in the working folder. Old ones would raise alerts.
delete_metrics() { (require_own; path=$(cat metrics) && enter "${path%/*}" && rm -f "$NAME.prom") 2>/dev/null || :; }
if [ -z "$FILES" ]; then
  systemctl disable --quiet --now "$NAME.timer" 2>/dev/null || :
  systemctl stop "$NAME.service" 2>/dev/null || :
  systemctl reset-failed "$NAME.service" 2>/dev/null || :
  rm -f "$units.service" "$units.timer"
  systemctl daemon-reload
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
if [ "$(cat unit.timer)" != "$(cat "$units.timer" 2>/dev/null)" ]; then sh run.sh installed; fi
install -m 644 unit.service "$units.service"
install -m 644 unit.timer "$units.timer"
systemctl enable --quiet "$NAME.timer"
sync . "$units.service" "$units.timer"
systemctl restart "$NAME.timer"
