# shellcheck shell=sh disable=SC2164
# inputs: BYTES_AT_MOST DATA LINES_AT_MOST PORTS UNIT
# Prints the journal of the unit, its state over time, and who listens on the ports.
systemctl show "$UNIT" -p ActiveState,ActiveEnterTimestampMonotonic,InactiveEnterTimestampMonotonic,ExecMainStartTimestampMonotonic 2>/dev/null |
  while IFS= read -r line; do v unit "$line"; done || :
v journal "$(timeout 5 journalctl -u "$UNIT" -b -n "$LINES_AT_MOST" -o short-unix --no-hostname --no-pager -q 2>/dev/null |
  tail -c "$BYTES_AT_MOST" | base64 -w 0)"
if [ -d "$DATA" ]; then
  empty=yes
  for entry in "$DATA"/* "$DATA"/.[!.]*; do
    if [ -e "$entry" ] && ! of_disk "${entry##*/}"; then empty=no; break; fi
  done
  v data-empty "$empty"
  for entry in "$DATA"/member/snap/db.tmp.*; do
    if [ -s "$entry" ]; then v defragmentation-file yes; fi
  done
  df --output=size -k "$DATA" 2>/dev/null | while IFS= read -r line; do v size "$line"; done || :
fi
# Sockets by inode, then the processes that have them open. Other users choose the names of files and processes: `ls -b`
# escapes newlines and spaces, so that no name reads as another line or as the target of a link.
inodes=$(cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | while read -r _ local _ state _ _ _ _ _ inode _; do
  if [ "$state" = 0A ]; then case " $PORTS " in *" ${local##*:} "*) printf '%s:%s ' "$inode" "$local";; esac; fi
done) || inodes=
if [ -n "$inodes" ]; then
  # shellcheck disable=SC2012
  ls -nb /proc/[0-9]*/fd 2>/dev/null | while read -r line; do
    case $line in
      /proc/*/fd:) pid=${line#/proc/}; pid=${pid%/fd:};;
      *' -> socket:['*)
        socket=${line##*socket:\[}; socket=${socket%\]*}
        for pair in $inodes; do
          if [ "${pair%%:*}" = "$socket" ]; then
            name=$(tr '[:cntrl:]' ' ' <"/proc/$pid/cmdline" | head -c 120) || name=
            [ -n "$name" ] || read -r name <"/proc/$pid/comm" || :
            v holder "${pair#*:} $pid $name"
          fi
        done;;
    esac
  done || :
fi
read -r up _ </proc/uptime
v uptime "$up"
v clock "$(date +%s.%N)"
