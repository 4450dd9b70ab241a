#!/bin/sh
# Stands in for a program that changes files or units, and fails at a chosen step of a restore's scripts.
# The files in /run/failing: `manner` is once, for-good or hangs; `wanted` has the beginning of the step to fail; `spared` lists steps
# that must not fail; `failed` gets the step that has failed.
program=${0##*/} state=/run/failing
case $program:$1 in
  systemctl:stop | systemctl:start | systemctl:enable | systemctl:disable | systemctl:daemon-reload) ;;
  systemctl:*) exec /usr/bin/systemctl "$@" ;;
esac
case $PWD in
  /etc/etcd | /var/lib/etcd*) ;;
  *) exec "/usr/bin/$program" "$@" ;;
esac
if [ ! -e $state/manner ]; then exec "/usr/bin/$program" "$@"; fi

# IDs and digests differ between runs. Only root sees the stage, which tells the writes of one file apart.
step="$(echo "$program $*" | head -n 1 | sed -E 's/[0-9a-f]{8,}/ID/g') at $(cat /etc/etcd/restore/stage 2>/dev/null)"
manner=$(cat $state/manner)
fails=
if [ -e $state/failed ]; then
  if [ "$manner" = for-good ] && [ "${step% at *}" = "$(sed 's/ at [a-z]*$//' $state/failed)" ]; then fails=yes; fi
elif ! grep -qxF -- "$step" $state/spared; then
  case $step in "$(cat $state/wanted)"*) echo "$step" >$state/failed; fails=yes ;; esac
fi
if [ -z "$fails" ]; then exec "/usr/bin/$program" "$@"; fi
if [ "$manner" = hangs ]; then sleep 600; fi
echo "$program: Input/output error" >&2
exit 1
