#!/bin/sh
# Writes a job's keys to the paths that the inventories name. Run it only in a container that ends with the job.
set -eu
umask 077
mkdir -p ~/.ssh ~/.config/age
printf '%s\n' "$SSH_KEY" >~/.ssh/etcd-ha
if [ -n "${AGE_KEY:-}" ]; then
  printf '%s\n' "$AGE_KEY" >~/.config/age/key.txt
fi
