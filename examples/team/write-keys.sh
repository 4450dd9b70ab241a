# shellcheck shell=sh
# Gives the shell a new home folder with the job's keys, and deletes that folder when the shell ends. Use: . ./write-keys.sh
# The job's own home and its workspace are no place for keys: a runner may keep both, and mount them into later jobs.
: "${ETCD_HA_IMAGE:?is not set, so this job may run outside of a container}"
: "${SSH_KEY:?is not set}"
job_home=$(mktemp -d /tmp/etcd-ha-job.XXXXXXXX) || exit 1
trap 'rm -rf "$job_home"' EXIT
trap 'exit 1' HUP INT TERM
export HOME="$job_home"
umask 077
mkdir -p ~/.ssh ~/.config/age
printf '%s\n' "$SSH_KEY" >~/.ssh/etcd-ha
if [ -n "${AGE_KEY:-}" ]; then
  printf '%s\n' "$AGE_KEY" >~/.config/age/key.txt
fi
