# shellcheck shell=sh
# inputs: MOST SNAP WAL
# Prints what the newest raft snapshot and the log have of etcd's v2 store, in their order: `set PATH` or `delete PATH`. The keys of
# users are below /1. It works whether or not the member serves the v2 API.
export LC_ALL=C
snapshot=
for file in "$SNAP"/*.snap; do if is_numbered "$file"; then snapshot=$file; fi; done
first=0
if [ -n "$snapshot" ]; then
  grep -ao '"Path":"/1/[^"]*"' "$snapshot" | sed 's/^"Path":"\(.*\)"$/set \1/' | head -n "$MOST" || :
  first=${snapshot##*-}; first=$((0x${first%.snap}))
fi
# A file's name has its first entry. Those that end before the snapshot do not count.
set --
for file in "$WAL"/*.wal; do
  if ! is_numbered "$file"; then continue; fi
  index=${file##*-}
  if [ $((0x${index%.wal})) -le "$first" ]; then set -- "$file"; else set -- "$@" "$file"; fi
done
if [ $# = 0 ]; then exit 0; fi
# A request is protobuf: the method in field 2, the path in field 3, and the tag of field 4 is a quotation mark.
request=$(printf '\022.(PUT|POST|DELETE)\032..?/1/[^"]*')
cat "$@" | tr -s '\000\n' '\n ' | grep -aoE "$request" |
  sed -e 's|^..DELETE...\{0,1\}/1/|delete /1/|' -e 's|^..P[UO]S\{0,1\}T...\{0,1\}/1/|set /1/|' | uniq | tail -n "$MOST" || :
