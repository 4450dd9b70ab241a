# shellcheck shell=sh
# inputs: JOB
# Prints the line `USER:PASSWORD` with which the backup job logs in. Needs enter.sh.
enter "$JOB"
require_own
if [ -f login ]; then cat login; else cat .own-login; fi
