# shellcheck shell=sh disable=SC2034,SC2086
# Prepares an etcdctl that etcd-ha did not install. Sets `as` to the words before it: root runs no program of another user.
as=
program=$(readlink -f "$ETCDCTL") || program=$ETCDCTL
case $ETCDCTL in /proc/*) program=$ETCDCTL;; esac
if [ -n "$(find "$program" "${program%/*}" -maxdepth 0 \( ! -user 0 -o -perm /002 \))" ]; then
  as="setpriv --reuid $(id -u nobody) --regid $(id -g nobody) --clear-groups --no-new-privs"
  chown nobody /proc/self/fd/3 /proc/self/fd/4 /proc/self/fd/5 3<&3 4<&4 5<&5
fi
# Before 3.4, it uses the v2 API by default. Only that has this flag.
if $as "$ETCDCTL" --version >/dev/null 2>&1 </dev/null; then export ETCDCTL_API=3; fi
