# shellcheck shell=sh
# of_disk NAME: whether a file at the top of a folder belongs to the disk that is mounted there.
of_disk() { case $1 in lost+found|aquota.user|aquota.group|quota.user|quota.group) :;; *) false;; esac; }
