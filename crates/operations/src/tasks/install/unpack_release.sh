# shellcheck shell=sh
# inputs: NICE SHA256
# obtain: unpacks the archive on stdin while it arrives, and checks its digest.
obtain() {
  mkfifo "$tmp/pipe"
  $NICE sha256sum <"$tmp/pipe" >"$tmp/sum" &
  sum=$!
  tee "$tmp/pipe" | $NICE tar -xzf - -C "$tmp/new" --no-same-owner --no-same-permissions || {
    wait "$sum"; echo "the archive arrived incomplete or cannot be unpacked" >&2; exit 1; }
  wait "$sum"
  read -r got _ <"$tmp/sum"
  if [ "$got" != "$SHA256" ]; then echo "the archive arrived with digest $got instead of $SHA256" >&2; exit 1; fi
}
