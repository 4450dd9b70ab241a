# shellcheck shell=sh
# Functions for names and paths that another user may have chosen.
NEWLINE='
'

# v KEY VALUE: prints a fact. The value ends at its first line break, after which it could forge another fact.
v() {
  case $2 in *"$NEWLINE"*) set -- "$1" "${2%%"$NEWLINE"*}";; esac
  printf '%s %s\n' "$1" "$2"
}

# is_numbered FILE: whether it is named as etcd names logs and raft snapshots: two hexadecimal numbers, and an ending.
is_numbered() {
  set -- "$1" "${1##*/}"
  case ${2%.*} in
    *[!0123456789abcdef-]*|*-*-*) false;;
    ????????????????-????????????????) [ -f "$1" ];;
    *) false;;
  esac
}

# exposed_part PATH: prints the first folder or file on the way that another user can replace or change, if there is one.
exposed_part() (
  at='' rest=$1/ links=0 own=$(id -u)
  while [ -n "$rest" ]; do
    name=${rest%%/*} rest=${rest#*/}
    if [ -z "$name" ]; then continue; fi
    # A process's own root folder has no other path.
    case $at/$name in /proc/*/*/*) ;; /proc/*/root) name=root/.;; esac
    state=$(stat -c '%u %g 0%a' "$at/$name" 2>/dev/null) || exit 0
    # shellcheck disable=SC2086
    set -- $state
    if [ "$1" != 0 ] && [ "$1" != "$own" ] || [ "$links" -gt 40 ]; then printf '%s\n' "$at/$name"; exit; fi
    if [ -L "$at/$name" ]; then
      rest=$(readlink "$at/$name")/$rest links=$((links + 1))
      case $rest in /*) at=;; esac
      continue
    fi
    at=$at/$name
    # In a sticky folder, only the owner replaces an entry.
    if [ -d "$at" ] && [ $(($3 & 01000)) != 0 ] && [ -e "$at/${rest%%/*}" ]; then continue; fi
    if [ $(($3 & ($2 == 0 ? 002 : 022))) != 0 ]; then printf '%s\n' "$at"; exit; fi
  done
)
