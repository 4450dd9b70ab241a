# shellcheck shell=sh
# inputs: JOB TAKEN
# Notes the time of the newest backup that a controller has decrypted, as YYYYMMDDHHMMSS, for `backup_job/retention.sh`.
# Needs enter.sh.
if [ ! -e "$JOB/recipients" ]; then exit 0; fi
umask 077
enter "$JOB"
require_own
noted=$(grep -sx '[0-9]*' .decrypted) || :
if [ "$TAKEN" -gt "${noted:-0}" ]; then
  echo "$TAKEN" >.decrypted.new
  mv -T .decrypted.new .decrypted
fi
