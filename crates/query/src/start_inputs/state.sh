# shellcheck shell=sh
# inputs: IS_POD PID PROPERTIES UNIT
# Prints how the member is started, and when that last succeeded. PID is that of its process, or 0.

READY_MESSAGE='ready to serve client requests'
# The ID of systemd's message that a unit has started (`journalctl --list-catalog`).
UNIT_STARTED=39f53479d3a045ac8e11786248231fbf

# Prints the time at which the member last became ready, as the first word, in seconds since the epoch.
print_last_readiness() {
  if [ -n "$IS_POD" ]; then
    logged_at=$(grep -hF "$READY_MESSAGE" /var/log/pods/kube-system_etcd-*/etcd/*.log | cut -d ' ' -f 1 | sort | tail -n 1)
    if [ -n "$logged_at" ]; then date -d "$logged_at" +%s.%N; fi
  elif [ "$(systemctl show "$UNIT" -p Type --value)" = notify ]; then
    # A start that a condition has prevented has the same ID.
    timeout 5 journalctl -q -r -o short-unix "UNIT=$UNIT" "MESSAGE_ID=$UNIT_STARTED" | grep -m 1 -F ': Started '
  else
    # systemd calls such a unit started even if its process fails at once.
    timeout 5 journalctl -q -r -o short-unix -u "$UNIT" | grep -m 1 -F "$READY_MESSAGE"
  fi
}

systemctl show "$UNIT" -p "$PROPERTIES" 2>/dev/null | while IFS= read -r line; do v unit "$line"; done
# Only the programs, since an argument may be a secret.
systemctl show "$UNIT" -p ExecCondition,ExecStartPre,ExecStart,ExecStartPost 2>/dev/null |
  sed -n 's/^\([A-Za-z]*\)={ path=\([^;]*\) ;.*/command \1 \2/p'
if [ "$PID" = 0 ] || ! start_facts=$(started "$PID" 2>/dev/null); then start_facts=$(configured "$UNIT") || start_facts=; fi
printf '%s\n' "$start_facts"
readiness=$(print_last_readiness 2>/dev/null) || readiness=
v last-ready "${readiness%% *}"
v booted "$(systemctl show -p UserspaceTimestampMonotonic --value 2>/dev/null)"
v mounted-all "$(systemctl show local-fs.target -p ActiveEnterTimestampMonotonic --value 2>/dev/null)"
clock=$(date +%s.%N)
read -r uptime _ </proc/uptime
v clock "$clock $uptime"
