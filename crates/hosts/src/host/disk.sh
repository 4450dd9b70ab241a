# shellcheck shell=sh disable=SC2016,SC2164
# inputs: DATA SECONDS_AT_MOST WRITES
# Measures how long writes to the disk of DATA take, for SECONDS_AT_MOST. Needs enter.sh and as_user.sh.
at=$DATA
while [ ! -d "$at" ]; do at=${at%/*}; at=${at:-/}; done
at=$(cd "$at" && pwd -P)
# Beside the data directory: a folder that a power failure leaves behind must not make an empty one look used.
up=$(dirname "$at")
if [ -d "$DATA" ] && [ "$(stat -c %d "$at")" = "$(stat -c %d "$up")" ] && [ -w "$up" ]; then at=$up; fi
enter "$at"
who=$(stat -c %U .)
if [ "$who" = root ] && ! only_ours .; then who=nobody; fi
now=$(date +%s)
for old in ./.etcd-ha-check.*; do
  if [ -d "$old" ] && [ $((now - $(stat -c %Y "$old"))) -gt 3600 ]; then as_user "$who" rm -rf "$old"; fi
done
tmp=$(as_user "$who" mktemp -d ./.etcd-ha-check.XXXXXX)
trap 'as_user "$who" rm -rf "$tmp"' EXIT
output=$(as_user "$who" timeout "$SECONDS_AT_MOST" sh -c 'i=0; while [ "$i" -lt "$1" ]; do
  dd if=/dev/zero of="$0" bs=8k count=1 seek="$i" conv=notrunc,fdatasync || exit 1; i=$((i + 1)); done' "$tmp/file" "$WRITES" 2>&1) || {
  status=$?
  if [ "$status" != 124 ]; then printf '%s\n' "$output" | tail -n 1 >&2; exit 1; fi
}
printf '%s\n' "$output"
