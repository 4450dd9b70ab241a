# shellcheck shell=sh
# inputs: LATER LOCK
# Has systemd run the script LATER as soon as this run gives up its lock. The pause lets the run print its result.
umask 077
printf 'sleep 3\n%s' "$LATER" >"$LOCK/after-run.sh"
systemd-run --quiet --collect --setenv=LC_ALL=C flock "$LOCK/lock" sh -eu "$LOCK/after-run.sh"
