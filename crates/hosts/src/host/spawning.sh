# shellcheck shell=sh
# is_spawning NAME: whether a unit's process of that name is still a part of systemd, with systemd's environment. Before `(etcd)`,
# the name is systemd's, or since systemd 255 the number of the file descriptor from which systemd runs its executor.
# An empty name, of a process that has gone, counts too.
is_spawning() { case $1 in systemd*|'('*) :;; *[!0-9]*) false;; esac; }
