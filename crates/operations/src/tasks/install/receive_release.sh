# shellcheck shell=sh disable=SC2016,SC2086
# inputs: ADDRESS DIGESTS FIRST_BYTE LONGEST RELEASES SHA256 SIZES TOP TOTAL
# obtain: receives the binaries from another host at ADDRESS, and checks their digests.
#
# Anyone may connect. Only the first connection that begins with SHA256 counts, and only as many bytes as the binaries have.
# The listener inherits the working folder, whose path another user may be able to replace.
obtain() {
  mkdir "$tmp/new/$TOP"
  receive='
    cd "$1"; [ "$(head -c 64)" = "$2" ] && mkdir begun && cd "new/$3" || exit; shift 3
    for part; do head -c "${part#*:}" >"${part%:*}"; done
    mkdir ../../ended'
  timeout $((3 * LONGEST)) systemd-socket-activate --accept --inetd -l "$ADDRESS" \
    /bin/sh -c "$receive" sh "$tmp" "$SHA256" "$TOP" $SIZES </dev/null >/dev/null 2>&1 &
  listener=$!
  # The member needs the port.
  trap 'kill "$listener" 2>/dev/null || :; wait "$listener" || :; rm -rf "$tmp"' EXIT
  round=0
  until [ -d "$tmp/begun" ]; do
    round=$((round + 1))
    if [ "$round" -gt $((FIRST_BYTE * 20)) ] || ! kill -0 "$listener" 2>/dev/null; then echo "no binaries arrived" >&2; exit 1; fi
    sleep 0.05
  done
  round=0
  until [ -d "$tmp/ended" ]; do
    round=$((round + 1))
    sleep 0.05
    if [ $((round % 20)) != 0 ] || [ -d "$tmp/ended" ]; then continue; fi
    # Once a second: will they be complete in time?
    arrived=0
    for size in $(stat -c %s "$tmp/new/$TOP"/*); do arrived=$((arrived + size)); done
    if [ $((arrived * LONGEST * 20)) -lt $((TOTAL * round)) ]; then echo "the binaries arrive too slowly" >&2; exit 1; fi
  done
  kill "$listener"
  wait "$listener" || :
  trap 'enter "$RELEASES"; rm -rf "$tmp"' EXIT
  printf '%s\n' "$DIGESTS" | (cd "$tmp/new/$TOP" && sha256sum -c >&2)
}
