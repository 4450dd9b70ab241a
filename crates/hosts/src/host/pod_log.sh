# shellcheck shell=sh disable=SC2086
# inputs: FOLLOW LAST SINCE UNIT UNTIL
# Prints the log of etcd's static pod in the format of journalctl, and exits. Does nothing if the member has a unit.
if [ "$(systemctl show "$UNIT" -p LoadState --value)" != loaded ]; then
  # shellcheck disable=SC2012
  log=$(ls -t /var/log/pods/kube-system_etcd-*/etcd/*.log 2>/dev/null | head -n 1)
  if [ -z "$log" ]; then echo "the member has neither a unit nor a pod's log; ask what runs it, for example \`docker logs\`" >&2; exit 1; fi
  # A line has the time, the stream, a flag and the message. Lines of the same second share one call of `date`.
  second='' epoch=0
  tail -n "$LAST" $FOLLOW "$log" </dev/null | sed -u 's/[\\"]/\\&/g; s/[[:cntrl:]]/ /g' | while read -r time _ _ message; do
    zone=${time#*T??:??:??}
    fraction=${zone%%[Z+-]*}
    zone=${zone#"$fraction"}
    fraction=${fraction#.}000000
    if [ "${time%%.*}" != "$second" ]; then second=${time%%.*}; epoch=$(date -d "${second%"$zone"}$zone" +%s 2>/dev/null) || epoch=0; fi
    micros=$epoch${fraction%"${fraction#??????}"}
    if [ "$micros" -ge "$SINCE" ] && [ "$micros" -le "$UNTIL" ]; then
      printf '{"__REALTIME_TIMESTAMP":"%s","__CURSOR":"%s","_COMM":"etcd","MESSAGE":"%s"}\n' "$micros" "$micros" "$message"
    fi
  done
  exit
fi
