# shellcheck shell=sh disable=SC2086
# Each function prints one line: its question, then the answers. It prints nothing if the answer is unknown.
set -f

ask() { answer=$(timeout 5 getent "$1" -- "$2") || [ $? = 2 ]; }
addresses() { echo "$answer" | cut -d ' ' -f 1 | sort -u; }

forward() { if ask ahosts "$1"; then answer=$(addresses); echo "$1" $answer; fi; }
# The C library stops at the first line of /etc/hosts with the address, but etcd reads all.
reverse() {
  ask hosts "$1" || return 0
  listed=$(sed 's/#.*//' /etc/hosts | grep -wF -e "$1") || :
  echo "$1" $answer $listed
}

# source_for NAME: the addresses from which this host calls another one. The line begins with `to:NAME`.
source_for() {
  ask ahosts "$1" || return 0
  answer=$(for address in $(addresses); do ip -o route get "$address" 2>/dev/null || :; done | sed -n 's/.* src \([^ ]*\).*/\1/p')
  echo "to:$1" $answer
}
