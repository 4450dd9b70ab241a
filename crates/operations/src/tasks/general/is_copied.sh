# shellcheck shell=sh
# inputs: DEST DIGEST MODE OWNER OWNERS
# Whether the file DEST has this content, mode and owner. OWNERS is the format of `stat` for all ways to write the owner.
[ -f "$DEST" ] && [ "$(sha256sum <"$DEST")" = "$DIGEST  -" ] &&
  [ "$(printf %o "0$(stat -c %a "$DEST")")" = "$(printf %o "0$MODE")" ] &&
  case " $(stat -c "$OWNERS" "$DEST") " in *" $OWNER "*) ;; *) false;; esac
