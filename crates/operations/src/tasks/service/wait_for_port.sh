# shellcheck shell=sh
# inputs: PEER_PORT ROUNDS UNIT
# Waits until a process listens on PEER_PORT, or until UNIT has crashed. Needs listens.sh.
i=0
while [ "$i" -lt "$ROUNDS" ]; do
  if listens "$PEER_PORT"; then echo listening; exit 0; fi
  i=$((i + 1))
  # Asking systemd costs more than asking the kernel.
  if [ $((i % 10)) = 0 ]; then
    case $(systemctl show "$UNIT" -p ActiveState,SubState) in *=failed*|*=auto-restart*) exit 0;; esac
  fi
  sleep 0.02
done
