# shellcheck shell=sh
# inputs: GENERIC LABELS
# Labels each `TYPE:FOLDER` of LABELS whose type is GENERIC, and has the policy keep that label.
is_generic() { case " $GENERIC " in *" $1 "*) :;; *) false;; esac; }
inspect() {
  kind=${1%%:*}
  enter "${1#*:}"
  own=$(stat -c %C . | cut -d : -f 3)
}
# has_rule PATTERN: whether the policy has a rule for all kinds of files with this pattern. semanage adds none then, and modifies no other.
has_rule() {
  grep -hsF "$1" "$contexts" "$contexts.local" | { while read -r known _ more; do [ "$known$more" != "$1" ] || exit 0; done; exit 1; }
}
missing_rules() {
  contexts=$(file_contexts)
  for label in $LABELS; do
    inspect "$label"
    path=$(path_in_policy "$contexts" "$(pwd -P)") || continue
    default=$(matchpathcon -n "$(pwd -P)" | cut -d : -f 3)
    if [ "$default" != "$kind" ] && is_generic "$default" && { [ "$own" = "$kind" ] || is_generic "$own"; }; then
      pattern="$(printf '%s\n' "$path" | sed 's/[^A-Za-z0-9/_@-]/./g')(/.*)?"
      if has_rule "$pattern"; then verb=-m; else verb=-a; fi
      echo "fcontext $verb -t $kind '$pattern'"
    fi
  done
}
if [ -r /sys/fs/selinux/enforce ]; then
  if command -v semanage >/dev/null 2>&1; then
    # Each call compiles the policy. The rule for a folder may make one necessary for a folder inside.
    for _ in outer inner; do
      rules=$(missing_rules)
      if [ -z "$rules" ]; then break; fi
      echo "$rules" | semanage import -N
    done
  fi
  for label in $LABELS; do
    inspect "$label"
    if [ "$own" != "$kind" ] && is_generic "$own"; then
      # The folder itself is the last, so that the next run finishes an interrupted one.
      PATH=/usr/bin:/bin find . -mindepth 1 -context "*:$own:*" -execdir chcon -h -t "$kind" {} +
      chcon -t "$kind" .
    fi
  done
fi
