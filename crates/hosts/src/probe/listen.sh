# shellcheck shell=sh
# inputs: ADDRESS PORT
# Listens on ADDRESS until stdin ends. Needs listens.sh.
command -v systemd-socket-activate >/dev/null 2>&1 || { echo none; exit 0; }
errors=$(mktemp)
timeout 60 systemd-socket-activate --accept --inetd -l "$ADDRESS" cat </dev/null >/dev/null 2>"$errors" &
pid=$!
trap 'kill "$pid" 2>/dev/null || :; rm -f "$errors"' EXIT
i=0
while [ "$i" -lt 300 ]; do
  if ! kill -0 "$pid" 2>/dev/null; then echo "failed $(tail -n 1 "$errors")"; exit 0; fi
  if listens "$PORT"; then echo "listening $pid"; cat >/dev/null; exit 0; fi
  sleep 0.01
  i=$((i + 1))
done
echo 'failed nothing listens after 5 s'
