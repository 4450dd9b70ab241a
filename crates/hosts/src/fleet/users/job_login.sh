# shellcheck shell=sh
# inputs: JOB
# Stores the line `USER:PASSWORD` from stdin for the backup job. The name begins with a dot, so a new job keeps the file.
umask 077
enter "$JOB"
require_own
IFS= read -r login
printf '%s\n' "$login" >.new-login
sync .new-login
mv .new-login .own-login
# The jobs of earlier releases read only the file `login`. The next deploy replaces such a job, and deletes that file.
if ! grep -qF .own-login run.sh; then
  cp .own-login .new-login
  sync .new-login
  mv .new-login login
fi
sync .
