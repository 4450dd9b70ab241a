# shellcheck shell=sh disable=SC2164
# inputs: BUSY CONFIG DATA LONGEST TIMER UNIT
# Returns to the generation before the last change, unless the member became healthy with it. The host's timer runs this,
# and so does the controller, with the argument `now`.
set -u
enter_config "$CONFIG"
require_own
now=${1:-}
fallback=fallback
if [ -L newer ]; then fallback=newer; fi
if [ ! -s "$fallback/etcd.conf" ]; then systemctl stop "$TIMER.timer" 2>/dev/null; exit 0; fi
changed=$(digest active) before=$(digest "$fallback")

# Whether the member is starting with the change, and makes progress. With a large database that takes minutes.
starting() {
  [ "$(running)" = "$changed" ] && [ "$(systemctl is-active "$UNIT")" = activating ] || return 1
  started=$(systemctl show "$UNIT" -p ExecMainStartTimestampMonotonic --value)
  read -r up _ </proc/uptime
  [ $((${up%.*} - started / 1000000)) -lt "$LONGEST" ] || return 1
  pid=$(systemctl show "$UNIT" -p MainPID --value)
  worked=$(work) && sleep 2 && [ $(($(work) - worked)) -ge "$BUSY" ]
}

# Whether the member runs with the change, and receives a snapshot from the leader that grows or ends within 30 seconds.
receiving() {
  set -- "$DATA"/member/snap/tmp*
  [ -e "$1" ] && [ "$(running)" = "$changed" ] || return 1
  pid=$(systemctl show "$UNIT" -p MainPID --value)
  received_before=$(incoming_snapshot) || return 1
  count=0
  while [ "$count" -lt 30 ]; do
    sleep 1
    received=$(incoming_snapshot) || return 0
    if [ "$received" -gt "$received_before" ]; then return 0; fi
    count=$((count + 1))
  done
  return 1
}

start() {
  if [ -n "$idle" ]; then return; fi
  stop_dependents
  thaw_unit
  hasten_stop 20 &
  timeout 20 systemctl stop "$UNIT" || { systemctl kill -s KILL "$UNIT"; timeout 20 systemctl stop "$UNIT"; }
  if [ -d active/drop-ins ]; then reload; fi
  systemctl reset-failed "$UNIT" 2>/dev/null
  systemctl start --no-block "$UNIT"
}

if [ "$now" != now ] && { receiving || starting; }; then exit 0; fi
systemctl stop "$TIMER.timer" 2>/dev/null
# The member serves a moment before systemd notices.
if [ "$now" != now ] && [ "$(running)" = "$changed" ] && healthy 10; then confirm; queue_dependents; rm -f dependents; exit 0; fi

# A member that a user stopped stays stopped.
idle=
if [ "$now" != now ] && [ "$(systemctl is-active "$UNIT")" = inactive ]; then idle=yes; fi
tried=failed
if [ "$(running)" = "$before" ]; then tried=untried; fi
new=$(readlink active) old=$(version "$fallback")
crosses=
case $(version active) in "${old%.*}".*) ;; *) crosses=yes;; esac
# The member never ran with the generation before: a later rollback can still lead there.
if [ "$fallback$tried" = neweruntried ] && [ "$new" != "$(readlink newer)" ]; then link previous "$new"; fi
link active "$(readlink "$fallback")"
install_unit yes
# An interrupted run may have copied the unit without a reload.
if [ ! -d active/drop-ins ]; then reload; fi
if [ "$(running)" != "$before" ]; then
  began=$(date +%s)
  start
  # Once the cluster version has risen, the old binary refuses to start. The new one has to continue then.
  count=0
  while [ -n "$crosses" ] && [ -z "$idle" ] && [ "$count" -lt 60 ] && [ "$(systemctl is-active "$UNIT")" != active ]; do
    case $(journalctl -u "$UNIT" --since "@$began" -o cat -q --no-pager 2>/dev/null) in
      *'invalid downgrade'*|*'version "'*'" is not supported'*) link active "$new"; install_unit yes; start; before=$changed; break;;
    esac
    count=$((count + 1))
    sleep 0.5
  done
fi
rm -f "$fallback"
# The controller knows about a rollback that it asked for. The next run reports others.
if [ "$now" = now ]; then
  rm -f rolled-back
elif [ "$before" != "$changed" ]; then
  echo "$(date +%s) $changed $tried" >rolled-back
fi
# Without a controller, nothing else starts them.
if [ "$now" != now ] && [ -z "$idle" ]; then queue_dependents; rm -f dependents; fi
rm -f rollback.sh
prune
sync .
