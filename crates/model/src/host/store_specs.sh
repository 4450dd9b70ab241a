# shellcheck shell=sh
# inputs: SPECS SPEC_FILE
# Replaces the record SPEC_FILE with the text SPECS, in one step.
if [ ! -d "${SPEC_FILE%/*}" ]; then mkdir -m 755 "${SPEC_FILE%/*}"; sync "${SPEC_FILE%/*/*}"; fi
(umask 077; printf '%s\n' "$SPECS" >"$SPEC_FILE.new")
sync "$SPEC_FILE.new"
mv -T "$SPEC_FILE.new" "$SPEC_FILE"
sync "${SPEC_FILE%/*}"
