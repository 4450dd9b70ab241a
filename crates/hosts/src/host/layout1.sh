# shellcheck shell=sh disable=SC2164
# inputs: BIN CONFIG LAYOUT1_MARK UNIT_FILE
# Hosts with layout 1. It has no generations: `etcd.conf` and `ssl` are in the config folder, and the unit starts a link to a
# release. `.previous` has the files from before the last change. What is found there counts as the host's first generations.

is_layout1() {
  [ -f "$CONFIG/etcd.conf" ] && [ ! -L "$CONFIG/etcd.conf" ] && IFS= read -r line <"$CONFIG/etcd.conf" && [ "$line" = "$LAYOUT1_MARK" ]
}

# found FUNCTION LINK FOLDER UNIT PROGRAM: calls FUNCTION LINK GENERATION FOLDER UNIT RELEASE CERTIFICATES.
found() {
  # The link is relative to the config folder, also in `.previous`.
  certificates=$top/$(readlink "$3/ssl" || echo ssl)
  started_with=$(sed -n 's/^HA_GENERATION=\([0-9a-f]*\)$/\1/p' "$3/etcd.conf" | tail -n 1)
  content=$({ cat "$3/etcd.conf" "$certificates/server.pem" "$certificates/peer.pem" "$4" 2>/dev/null || :; } | sha256sum | head -c 8)
  release=$(readlink "$5") || release=
  release=${release%/etcd}
  # An interrupted `keep_found` has changed the link already.
  if [ "$release" = "$CONFIG/active/bin" ]; then release=$(readlink "$release") || release=; fi
  "$1" "$2" "${started_with:-0}-found$content" "$3" "$4" "$release" "$certificates"
}

# each_found FUNCTION [FOLDER]: `found` for the files from before the last change, and for the active ones. Sets `program`.
each_found() {
  top=${2:-$CONFIG}
  # `target` is where an interrupted rollback leads. After a finished one, `newer` marks the files that it left.
  if [ -s "$top/.previous/target/etcd.conf" ]; then
    found "$1" previous "$top/.previous/target" "$top/.previous/target/etcd.service" "$top/.previous/target/binary"
  elif [ -s "$top/.previous/etcd.conf" ] && [ ! -e "$top/.previous/newer" ]; then
    found "$1" previous "$top/.previous" "$top/.previous/etcd.service" "$top/.previous/binary"
  fi
  found_unit='' program=$BIN/etcd
  if grep -qxF "EnvironmentFile=$CONFIG/etcd.conf" "$UNIT_FILE" 2>/dev/null; then
    found_unit=$UNIT_FILE program=$(sed -n 's/^ExecStart=//p' "$UNIT_FILE")
  fi
  found "$1" active "$top" "$found_unit" "$program"
}

# found_join: prints the content of `join`, and fails if the member has been in its cluster.
found_join() {
  ! grep -q '^HA_CLUSTER_ID=' "$CONFIG/etcd.conf" && grep '^ETCD_INITIAL_CLUSTER' "$CONFIG/etcd.conf"
}
