# shellcheck shell=sh disable=SC2086
# inputs: ETCDCTL
# Prepares an etcdctl that etcd-ha did not install, and that may come from a container. Sets `as` to the words before it, which take
# root's rights away.
exposed=$(exposed_part "$ETCDCTL")
if [ -n "$exposed" ]; then
  printf 'another user can change %s, and would get the credentials; give it to root alone\n' "$exposed" >&2; exit 1
fi
# No distribution assigns this ID. Other processes of the same user could read the key.
unused=65529
as="setpriv --reuid $unused --regid $unused --clear-groups --no-new-privs"
chown $unused /proc/self/fd/3 /proc/self/fd/4 /proc/self/fd/5 3<&3 4<&4 5<&5
# That user may be unable to reach the program by its path.
exec 6<"$ETCDCTL"
case $(stat -L -c %A "$ETCDCTL") in
  *x) ;;
  *) copy=$(mktemp -p /var/tmp); cat <&6 >"$copy"; chmod 555 "$copy"; exec 6<"$copy"; rm "$copy";;
esac
# Before 3.4, it uses the v2 API by default. Only that has this flag.
if $as /proc/self/fd/6 --version 6<&6 >/dev/null 2>&1 </dev/null; then export ETCDCTL_API=3; fi
