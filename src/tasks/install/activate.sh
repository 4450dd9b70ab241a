# shellcheck shell=sh disable=SC2164,SC2154
# Activates a staged generation. In a member's turn, the host rolls back to the previous one, unless the member becomes healthy.
require_own
if [ ! -e "generations/$GENERATION/etcd.conf" ]; then echo "generation $GENERATION is not staged" >&2; exit 1; fi
umask 022
if [ -n "$TIMEOUT$UNCONFIRMED" ]; then stop_timer; fi
if [ -n "$TIMEOUT" ]; then
  if [ "$FALLBACK" = fallback ] && [ -L newer ]; then
    # This change replaces an interrupted rollback. The generation to which that one led stays available as `previous`.
    if [ "$(readlink newer)" != "$(readlink active)" ]; then link previous "$(readlink active)"; fi
    mv -T newer fallback
  fi
  if [ ! -L fallback ] && [ ! -L newer ]; then link "$FALLBACK" "$(readlink active)"; fi
  printf '%s' "$ROLLBACK" >.rollback.sh.new
  sync .rollback.sh.new
  mv -T .rollback.sh.new rollback.sh
  sync .
  start_timer "$TIMEOUT"
fi
if [ -n "$JOIN" ]; then
  # Before the link to the generation: a member with a generation and without this file counts as started.
  printf '%s' "$JOIN" >.join.new
  sync .join.new
  mv -T .join.new join
  sync .
fi
link active "generations/$GENERATION"
if [ "$FALLBACK" = newer ]; then rm -f previous; fi
if [ -n "$JOIN" ] || grep -qs 'by etcd-ha destroy' "$RETIRED"; then unretire; fi
install_unit "$ENABLED"
# Users' scripts and playbooks know these paths.
for name in etcd.conf ssl; do if [ ! -e "$name" ] && [ ! -L "$name" ]; then ln -s "active/$name" "$name"; fi; done
if [ ! -s layout ]; then echo "$LAYOUT" >layout; fi
mkdir -p "$BIN"
for name in $BINARIES; do
  # An older release may lack one of the programs.
  if [ ! -e "active/bin/$name" ]; then
    rm -f "$BIN/$name"
  elif [ "$(readlink "$BIN/$name")" != "$CONFIG/active/bin/$name" ]; then
    ln -sfn "$CONFIG/active/bin/$name" "$BIN/.$name.new"
    mv -T "$BIN/.$name.new" "$BIN/$name"
  fi
done
prune
sync .
