# shellcheck shell=sh
# inputs: IS_FAR NICE SHA256
# obtain: unpacks the archive on stdin, and checks its digest.

# hash_in_background FILE: writes the file's digest to "$tmp/sum". `wait` ends once that is done.
hash_in_background() { $NICE sha256sum <"$1" >"$tmp/sum" & }

# unpack FILE
unpack() { $NICE tar -xzf "$1" -C "$tmp/new" --no-same-owner --no-same-permissions; }

# On a slow link, the host has time for this work between the packets.
unpack_while_receiving() {
  mkfifo "$tmp/pipe" || return
  hash_in_background "$tmp/pipe"
  tee "$tmp/pipe" | unpack -
}

# On a fast link, save the archive first. gzip cannot keep up, and sshd's buffering would cost more time than streaming saves.
unpack_after_receiving() {
  cat >"$tmp/new/archive" || return
  hash_in_background "$tmp/new/archive"
  unpack "$tmp/new/archive"
}

obtain() {
  unpack_status=0
  if [ -n "$IS_FAR" ]; then
    unpack_while_receiving || unpack_status=$?
  else
    unpack_after_receiving || unpack_status=$?
  fi
  wait
  rm -f "$tmp/new/archive"
  if [ "$unpack_status" != 0 ]; then echo "the archive arrived incomplete or cannot be unpacked" >&2; exit 1; fi
  read -r got _ <"$tmp/sum"
  if [ "$got" != "$SHA256" ]; then echo "the archive arrived with digest $got instead of $SHA256" >&2; exit 1; fi
}
