# shellcheck shell=sh disable=SC2164,SC2086,SC3045
# inputs: CLUSTER_OPTIONS MEMORY SERVER_OPTIONS SNAPSHOT WORK
# Runs an etcd in the new folder WORK, with the data of SNAPSHOT if there is one, until the input ends. That also happens if the
# controller is killed, so only this script makes and deletes the folder. Prints the process ID of etcd, and at the end its log.
set -eu
umask 077
# If the controller dies while etcd is stopped, the kernel sends SIGHUP.
trap '' HUP PIPE
# shellcheck disable=SC2154
trap 'grep -v "^[[:space:]]" "$WORK/log" | tail -n 2000 || :; rm -rf "${unpacked:-}" || :; cd /; rm -rf "$WORK"' EXIT
trap 'exit 1' INT TERM
# A power cut leaves a folder behind. One that is in use was locked before it got its log.
for old in "${WORK%-*}"-*/log; do if [ -f "$old" ]; then flock -n "${old%/*}" rm -rf "${old%/*}" || :; fi; done
mkdir "$WORK"
cd "$WORK"
exec 4<.
flock 4
exec 2>log 3<&0
# A member may run on this machine. MEMORY is in KiB, and does not count the mapped database.
{ echo 1000 >"/proc/$$/oom_score_adj" || :; ionice -c 2 -n 7 -p $$ || :; ulimit -d "$MEMORY" || :; } 2>/dev/null
ulimit -c 0
export GOMEMLIMIT=$((MEMORY / 2))KiB
unpack
if [ -n "$SNAPSHOT" ]; then
  ./etcdutl snapshot restore "$SNAPSHOT" --skip-hash-check $CLUSTER_OPTIONS >&2 &
  # etcdutl would sync its whole copy at once, and hold up the writes of a member on the same disk.
  while kill -STOP $!; do sync -d data/member/snap/db || :; kill -CONT $! || :; sleep 0.02; done 2>/dev/null
  wait $!
fi
./etcd $CLUSTER_OPTIONS $SERVER_OPTIONS >&2 &
etcd=$!
{ cat <&3; kill -KILL "$etcd"; } >&2 &
while kill -0 "$etcd"; do sync -d data/member/snap/db || :; sleep 0.3; done >/dev/null 2>&1 4<&- &
echo "$etcd" || :
wait "$etcd"
