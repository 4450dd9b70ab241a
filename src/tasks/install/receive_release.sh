# shellcheck shell=sh disable=SC2154,SC2016,SC2086
# obtain: receives the binaries from another host at ADDRESS, and checks their digests.
#
# Anyone may connect. Only the first connection that begins with SHA256 counts, and only as many bytes as the binaries have.
obtain() {
  mkdir "$tmp/new/$TOP"
  receive='
    cd "$1"; [ "$(head -c 64)" = "$2" ] && mkdir begun && cd "new/$3" || exit; shift 3
    for part; do head -c "${part#*:}" >"${part%:*}"; done
    mkdir ../../ended'
  timeout $((LONGEST + 10)) systemd-socket-activate --accept --inetd -l "$ADDRESS" \
    /bin/sh -c "$receive" sh "$RELEASES/$tmp" "$SHA256" "$TOP" $SIZES </dev/null >/dev/null 2>&1 &
  listener=$!
  # The member needs the port.
  trap 'kill "$listener" 2>/dev/null || :; wait "$listener" || :; rm -rf "$RELEASES/$tmp"' EXIT
  round=0
  until [ -d "$tmp/ended" ]; do
    round=$((round + 1))
    if [ -d "$tmp/begun" ]; then limit=$LONGEST; else limit=$FIRST_BYTE; fi
    if [ "$round" -gt $((limit * 20)) ] || ! kill -0 "$listener" 2>/dev/null; then echo "the binaries did not arrive" >&2; exit 1; fi
    sleep 0.05
  done
  kill "$listener"
  wait "$listener" || :
  trap 'rm -rf "$RELEASES/$tmp"' EXIT
  printf '%s\n' "$DIGESTS" | (cd "$tmp/new/$TOP" && sha256sum -c >&2)
}
