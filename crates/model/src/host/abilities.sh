# shellcheck shell=sh
# inputs: CLOSING FIRST LINKS
# Tries what the host's programs can do. Exits with FIRST plus a bit for each thing that they cannot. Needs listens.sh.
lacks=0
# Each activation replaces a link to a folder.
if folder=$(mktemp -d 2>/dev/null); then
  if ln -s . "$folder/old" && ln -s . "$folder/new" && ! mv -T "$folder/new" "$folder/old" 2>/dev/null; then lacks=$((lacks + LINKS)); fi
  rm -rf "$folder"
fi
# `ss -K` needs an option of the kernel, and exits with 0 without it. It is tried on a socket of our own.
port=$((20000 + $$ % 10000))
if command -v ss >/dev/null 2>&1 && command -v systemd-socket-activate >/dev/null 2>&1 && ! listens "$port"; then
  systemd-socket-activate -l "127.0.0.1:$port" true </dev/null >/dev/null 2>&1 &
  pid=$! try=0
  trap 'kill "$pid" 2>/dev/null || :' EXIT
  while ! listens "$port" && [ "$try" -lt 100 ]; do sleep 0.01; try=$((try + 1)); done
  case $(ss -Hltnp src "127.0.0.1:$port" 2>/dev/null) in
    *"pid=$pid,"*)
      ss -K -lt src "127.0.0.1:$port" >/dev/null 2>&1 || :
      if listens "$port"; then lacks=$((lacks + CLOSING)); fi;;
  esac
fi
exit $((FIRST + lacks))
