# shellcheck shell=sh disable=SC2164
# inputs: BIN BINARIES CONFIG ENABLED FALLBACK GENERATION JOIN LAYOUT REWRITTEN ROLLBACK TIMEOUT UNCONFIRMED UNIT_FILE
# Activates a staged generation. In a member's turn, the host rolls back to the previous one, unless the member becomes healthy.
require_own
if [ ! -e "generations/$GENERATION/etcd.conf" ]; then echo "generation $GENERATION is not staged" >&2; exit 1; fi
umask 022
# Before any change, since it may refuse.
(enter "$BIN" 755)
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
if [ ! -s layout ] || ! read -r present_layout <layout || [ "$present_layout" != "$LAYOUT" ]; then echo "$LAYOUT" >layout; fi
link active "generations/$GENERATION"
if [ "$FALLBACK" = newer ]; then rm -f previous; fi
if [ -n "$JOIN" ] || is_retired_by destroy; then unretire; fi
if [ -n "$REWRITTEN" ]; then
  mkdir -p "$REWRITTEN"
  if [ -f "$UNIT_FILE" ] && ! grep -q 'Written by etcd-ha' "$UNIT_FILE"; then cp "$UNIT_FILE" "$REWRITTEN"; fi
  for file in "$UNIT_FILE".d/*.conf; do
    if [ -f "generations/found-0/drop-ins/${file##*/}" ] || grep -qs '^ExecStart=' "$file"; then mv "$file" "$REWRITTEN"; fi
  done
  ENABLED=
fi
install_unit "$ENABLED"
# Users' scripts and playbooks know these paths.
for name in etcd.conf ssl; do if [ ! -e "$name" ] && [ ! -L "$name" ]; then ln -s "active/$name" "$name"; fi; done
(
  programs=$(echo active/bin/*)
  enter "$BIN"
  for program in $BINARIES; do
    case " $programs " in
      *" active/bin/$program "*)
        if [ "$(readlink "$program")" != "$CONFIG/active/bin/$program" ]; then
          ln -sfn "$CONFIG/active/bin/$program" ".$program.new"
          mv -T ".$program.new" "$program"
        fi;;
      # An older release may lack one of the programs.
      *) rm -f "$program";;
    esac
  done
)
prune
sync .
