# shellcheck shell=sh
# require_visible PATH: fails if a folder that this user may not enter hides whether PATH exists. `[ -e ]` alone would call it absent.
require_visible() {
  nearest=$1
  while [ ! -e "$nearest" ] && [ "$nearest" != . ]; do nearest=$(dirname -- "$nearest"); done
  if [ -d "$nearest" ] && [ ! -x "$nearest" ]; then
    printf 'the user %s may not enter %s\n' "$(id -un)" "$nearest" >&2
    exit 1
  fi
}
