# shellcheck shell=sh disable=SC2164,SC2016,SC2086
# inputs: BINARIES FIRST_BYTE FOLDER LONGEST PORT SHA256 TO
# Sends SHA256 and the binaries in FOLDER to another host, which may not listen yet. Only bash can open a connection.
cd "$FOLDER"
command -v bash >/dev/null
timeout $((3 * LONGEST)) bash -c '
  until { exec 3>"/dev/tcp/$1/$2"; } 2>/dev/null; do [ "$SECONDS" -le "$3" ] || exit; sleep 0.05; done
  printf %s "$4" >&3
  shift 4
  exec cat "$@" >&3' bash "$TO" "$PORT" "$FIRST_BYTE" "$SHA256" $BINARIES
