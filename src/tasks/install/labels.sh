# shellcheck shell=sh
# Labels each `TYPE:FOLDER` of LABELS whose type is GENERIC. The rules come first, so that the next run finishes an interrupted one.
mislabelled() {
  kind=${1%%:*}
  enter "${1#*:}"
  own=$(stat -c %C . | cut -d : -f 3)
  case " $GENERIC " in *" $own "*) [ "$own" != "$kind" ];; *) false;; esac
}
if [ -r /sys/fs/selinux/enforce ]; then
  if command -v semanage >/dev/null 2>&1; then
    # Each call compiles the policy.
    known=$(cat /etc/selinux/*/contexts/files/file_contexts.local 2>/dev/null) || :
    rules=$(for label in $LABELS; do
      if ! mislabelled "$label" || matchpathcon -n "$(pwd -P)" | grep -q ":$kind"; then continue; fi
      pattern="$(pwd -P | sed 's/[^A-Za-z0-9/_@-]/./g')(/.*)?"
      case $known in (*"$pattern "*) verb=-m;; (*) verb=-a;; esac
      echo "fcontext $verb -t $kind '$pattern'"
    done)
    if [ -n "$rules" ]; then echo "$rules" | semanage import -N; fi
  fi
  for label in $LABELS; do
    if mislabelled "$label"; then chcon -R -h -t "$kind" .; fi
  done
fi
