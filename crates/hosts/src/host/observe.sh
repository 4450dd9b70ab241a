# shellcheck shell=sh disable=SC2164,SC2034,SC2317,SC3013
# inputs: ACCOUNT ADOPTED AGAIN BACKUP_JOB BACKUP_UNIT BIN CHECKED CONFIG DATA DELIMITER FIREWALL FORMER_ROUTES INSTALL
# inputs: INSTALLERS LAYOUT1_MARK LOGS MARK MARKS_UNIT OLD_DATA PORT_FILTER PROPERTIES RESTORE_DATA ROUTES SETTING_FILES
# inputs: SOURCES SPEC_FILE TRASH UNIT UNIT_FILE WAL
# Prints the facts about a host, one `key value` per line. A program costs more than all other lines, so each one runs once, and
# sections.rs takes its output apart. With AGAIN, the controller still has the facts that only a user or a reboot changes.

# section KEY COMMAND...: prints the output of a command between two lines with DELIMITER, which no file can contain.
section() { printf 'section %s %s\n' "$1" "$DELIMITER"; shift; "$@" 2>/dev/null || :; printf '\n%s\n' "$DELIMITER"; }
# want KIND KEY FILE: has a file read with the others: as one fact (`file`), or as a fact for each of its `lines`.
wanted=
want() {
  case $3 in *"$NEWLINE"*) return;; esac
  if [ -s "$3" ] && [ -f "$3" ] && [ -r "$3" ]; then
    v "$1" "$2|$3"; wanted=$wanted$3$NEWLINE
  elif [ -f "$3" ] && [ "$1" = file ]; then
    v "$2" ''
  fi
}
# with_lines TEXT COMMAND...: runs a command with each line of a text as a further argument.
with_lines() {
  text=$1 separators=$IFS; shift
  # shellcheck disable=SC2086
  { IFS=$NEWLINE; set -f; set -- "$@" $text; set +f; IFS=$separators; }
  "$@"
}
has_our_unit() { { IFS= read -r line <"$UNIT_FILE"; } 2>/dev/null && { [ "$line" = "$MARK" ] || grep -qxF "$MARK" "$UNIT_FILE"; }; }
read_state() {
  for line; do
    case $line in
      MainPID=*) pid=${line#*=};; ActiveState=*) active=${line#*=};;
      SubState=*) sub=${line#*=};; NRestarts=*) restarts=${line#*=};;
    esac
  done
}
print_variables() {
  for line; do
    case ${line%%=*} in
      HA_GENERATION) v generation "${line#*=}";;
      ETCD_*PASSWORD*) output_logged || v variable "$line";;
      ETCD_*) v variable "$line";;
    esac
  done
}
# is_plain FOLDER: whether `stats` shows a folder that only root can change, and that everyone can pass.
is_plain() { case $NEWLINE$stats in *"${NEWLINE}stat $1|directory|7"[15][15]"|root|"*) :;; *) false;; esac; }
# public FILE: its certificates, without a key that it may have, too.
public() { sed -n '/-BEGIN CERTIFICATE-/,/-END CERTIFICATE-/p' "$1" | base64 -w 0; }
if [ -z "$AGAIN" ]; then v uname "$(uname -sm)"; fi
while read -r key _ id _; do if [ "$key" = Uid: ]; then break; fi; done 2>/dev/null <"/proc/$$/status" || id=$(id -u)
v uid "$id"
if input_logged; then v input-logged yes; fi
if [ -r /etc/machine-id ]; then read -r id </etc/machine-id || :; v machine-id "$id"; fi
if [ -r /proc/sys/kernel/random/boot_id ]; then read -r id </proc/sys/kernel/random/boot_id || :; v boot-id "$id"; fi
for c in systemctl journalctl tar gzip grep sed find sha256sum base64 stat mktemp mkfifo tee readlink df tr sync timeout flock systemd-run; do
  command -v "$c" >/dev/null 2>&1 || v missing "$c"
done
for c in ss ip; do command -v "$c" >/dev/null 2>&1 || v lacks "$c"; done
for c in $INSTALLERS; do if command -v "$c" >/dev/null 2>&1; then v installer "$c"; break; fi; done
if [ -r /sys/fs/selinux/enforce ]; then
  if command -v semanage >/dev/null 2>&1; then
    v selinux semanage
    contexts=$(file_contexts)
    for f in "$INSTALL/releases" "$CONFIG" "$DATA" "${WAL%/*}"; do
      if label=$({ cd -P "$f" && path_in_policy "$contexts" "$PWD" >/dev/null && exec matchpathcon -n "$PWD"; } 2>/dev/null); then v default-label "$label $f"; fi
    done
  else
    v selinux chcon
  fi
  stat -L -c 'label %C %n' "$INSTALL/releases" "$CONFIG" "$DATA" "${WAL%/*}" 2>/dev/null || :
fi
if [ -L /run/systemd/units/invocation:firewalld.service ]; then
  v firewall 'runs firewalld'
elif [ -r /etc/ufw/ufw.conf ] && command -v ufw >/dev/null 2>&1; then
  while read -r line; do if [ "$line" = ENABLED=yes ]; then v firewall 'runs ufw'; fi; done </etc/ufw/ufw.conf
fi
if [ -r "$FIREWALL" ]; then
  while read -r key name known; do
    if [ "$key" != name ]; then v firewall "$key${name:+ $name $known}"; continue; fi
    getent ahosts "$name" | while read -r address _; do case " $known " in *" $address "*) ;; *) v firewall changed;; esac; done
  done <"$FIREWALL"
  for f in /etc/firewalld/firewalld.conf /etc/firewalld/zones /etc/firewalld/zones/*.xml /etc/ufw/user*.rules; do
    if [ "$f" -nt "$FIREWALL" ]; then v firewall changed; fi
  done
fi
# What a boot mounts. The last line may lack its end.
if [ -r /etc/fstab ]; then
  while read -r what where _ || [ -n "$what" ]; do case $what in ''|'#'*) ;; *) v boot-mount "$where";; esac; done </etc/fstab
fi
for f in /etc/systemd/system/*.mount /usr/lib/systemd/system/*.mount /run/systemd/generator*/*.mount; do
  if [ -f "$f" ]; then v boot-mount "${f##*/}"; fi
done
# The shell looks up the home folder of a user without a program.
eval "home=~$ACCOUNT"
# shellcheck disable=SC2154
if [ "$home" != "~$ACCOUNT" ] || id -u "$ACCOUNT" >/dev/null 2>&1; then v account "$ACCOUNT"; reader=$ACCOUNT; else reader=root; fi
# unusable ENTRY...: prints the files that etcd could not use. An entry is `r` or `w`, and a path. Only a user without further groups can be tried.
unusable() {
  for entry; do
    f=${entry#?}
    if [ "$entry" = "w$f" ] && [ ! -e "$f" ]; then f=${f%/*}/; fi
    if [ ! -e "$f" ]; then
      v missing-file "${entry#?}"
    elif [ "$(id -G "$reader")" = "$(id -g "$reader")" ] && ! as_user "$reader" test "-${entry%%/*}" "$f" 2>/dev/null; then
      v closed-file "${entry#?}"
    fi
  done
}
with_lines "$SETTING_FILES" unusable
timer=
if [ -d /run/systemd/system ]; then
  v booted systemd
  # A host that has our unit was checked before.
  checked=
  if [ -f "$UNIT_FILE" ] && { [ -z "$ADOPTED" ] || has_our_unit; }; then
    checked=yes
    # A package may have been installed since then.
    if [ -e "/usr/lib/systemd/system/$UNIT" ] || [ -e "/lib/systemd/system/$UNIT" ]; then packages; fi
  elif [ -n "$CHECKED" ]; then
    v checked before
  else
    v systemd "$(systemctl --version)"
    sed -n 's/^[^ ]* \([^ ]*\) [^ ]* [^ ]*noexec.*/noexec \1/p' /proc/self/mounts 2>/dev/null || :
    packages
    # In some containers, systemd cannot hide files from services: it would start none that asks for it.
    if [ -e /run/systemd/container ]; then
      status=0; systemd-run --quiet --wait --collect -p ProtectSystem=strict true >/dev/null 2>&1 </dev/null || status=$?
      if [ "$status" = 226 ]; then v hides-nothing yes; fi
    fi
  fi
  # The members of other clusters that etcd-ha set up.
  for other in /etc/systemd/system/*etcd*.service; do
    if [ "$other" = "$UNIT_FILE" ] || [ ! -f "$other" ] || ! read -r line <"$other"; then continue; fi
    case $line in "$MARK"|"$LAYOUT1_MARK") ;; *) continue;; esac
    other=${other##*/}
    case $(systemctl show "$other" -p ActiveState,UnitFileState) in
      *=active*) v neighbour "$other runs";;
      *=enabled*) v neighbour "$other down";;
    esac
  done
  for drop_in in "$UNIT_FILE".d/*.conf /run/systemd/system/"$UNIT".d/*.conf /usr/lib/systemd/system/"$UNIT".d/*.conf; do
    if [ -f "$drop_in" ] && grep -q '^ExecStart=.' "$drop_in"; then v replaces "$drop_in"; fi
  done
  report_drop_ins
  try=0 environ=
  set -- "$UNIT"
  if [ -d "$BACKUP_JOB" ]; then set -- "$UNIT" "$BACKUP_UNIT.timer"; fi
  marks=${UNIT_FILE%/*}/$MARKS_UNIT
  if [ -f "$marks" ]; then set -- "$@" "$MARKS_UNIT"; want file marks-unit "$marks"; fi
  while :; do
    show=$(exec systemctl show "$@" -p "$PROPERTIES" 2>/dev/null) || show=
    # An empty line separates the units.
    case $show in *"$NEWLINE$NEWLINE"*) timer=${show#*"$NEWLINE$NEWLINE"} show=${show%%"$NEWLINE$NEWLINE"*};; esac
    pid=0 active='' sub='' restarts=0 name=''
    with_lines "$show" read_state
    # A process that has just ended has no environment, and stays the main process until systemd has noticed.
    if [ "$pid" -gt 0 ] 2>/dev/null; then read -r name <"/proc/$pid/comm" || :; else break; fi 2>/dev/null
    if ! is_spawning "$name"; then
      if [ ! -r "/proc/$pid/environ" ]; then break; fi
      environ=$(exec tr '\0' '\n' 2>/dev/null <"/proc/$pid/environ") || environ=
      if [ -n "$environ" ]; then break; fi
    fi
    if [ "$try" -ge 25 ]; then break; fi
    sleep 0.02; try=$((try + 1))
  done
  if [ -f "$marks" ]; then
    case ${timer#*"$NEWLINE$NEWLINE"} in *ActiveState=active*UnitFileState=enabled*) v notes-marks yes;; esac
    timer=${timer%%"$NEWLINE$NEWLINE"*}
  fi
  section unit printf %s "$show"
  if [ -n "$checked" ] && [ "$active" != active ] && ! grep -qF "EnvironmentFile=$CONFIG/active/etcd.conf" "$UNIT_FILE"; then never_started; fi
  if [ "$active" = activating ] && [ "$pid" -gt 0 ]; then v work "$(work)"; fi
  if [ "$pid" -gt 0 ] 2>/dev/null; then report_incoming_snapshot; fi
  with_lines "$environ" print_variables
  case $ADOPTED$environ in
    yes*HA_GENERATION=*) ;;
    yes*)
      # The main process may be a script, or belong to no unit. etcd has its database open.
      found=
      for process in /proc/[0-9]*; do
        { read -r line <"$process/comm"; } 2>/dev/null || continue
        case $line in *etcd*) ;; *) continue;; esac
        for file in "$process"/fd/*; do
          if [ "$file" -ef "$DATA/member/snap/db" ] && ! grep -qa HA_GENERATION= "$process/environ"; then
            found=$(started "${process#/proc/}") 2>/dev/null || found=
            break 2
          fi
        done
      done
      if [ -z "$found" ] && ! has_our_unit; then found=$(configured "$UNIT") || found=; fi
      # shellcheck disable=SC2086
      if [ -n "$found" ]; then printf '%s\n' "$found"; shared_logs $LOGS; fi;;
  esac
  # A member that is starting waits for the lock on its database, without a word.
  if [ "$pid" = 0 ] || [ "$active" = activating ]; then
    # Whatever the name of its program, etcd locks its database.
    holders=
    if [ -e "$DATA/member/snap/db" ] && inode=$(stat -c %i "$DATA/member/snap/db" 2>/dev/null); then
      holders=$(sed -n "s/.* FLOCK .* \([0-9]*\) [^ ]*:$inode .*/\1/p" /proc/locks 2>/dev/null | tr '\n' ' ') || :
    fi
    for process in /proc/[0-9]*; do
      name='' group='' uses=
      { read -r name <"$process/comm"; } 2>/dev/null || :
      if [ "$name" != etcd ]; then case " $holders" in *" ${process#/proc/} "*) ;; *) continue;; esac; fi
      { read -r group <"$process/cgroup"; } 2>/dev/null || :
      # systemd may have started the member meanwhile.
      case $group in */"$UNIT") continue;; esac
      for file in "$process"/fd/*; do if [ "$file" -ef "$DATA/member/snap/db" ]; then uses=data; fi; done
      # A file on another disk can have the same number.
      if [ -z "$uses" ] && { [ "$name" != etcd ] || [ "$pid" != 0 ]; }; then continue; fi
      v other-etcd "${process#/proc/}|$uses|${group##*:}"
    done
  fi
  if [ "$active" = failed ] || [ "$sub" = auto-restart ] || [ "${restarts:-0}" -gt 0 ]; then
    # Without stacks and mere information, which can be longer than everything else that a crashing process says.
    v journal "$(journalctl -u "$UNIT" -n 400 -o cat --no-pager -q 2>/dev/null | grep -v -e '^[[:space:]]' -e '^{"level":"info"' | tail -n 80 | base64 -w 0)"
  fi
fi
set --
for p in "$INSTALL" "$CONFIG" "$DATA" "$BIN" "${WAL%/*}"; do
  at=$p; while [ ! -d "$at" ]; do at=${at%/*}; at=${at:-/}; done
  if [ ! -w "$at" ]; then v read-only "$p"; fi
  v space-of "$p"
  set -- "$@" "$at"
done
section space df --output=avail,iavail,fstype,target -k "$@"
set -- "$UNIT_FILE" "$INSTALL" "$INSTALL/releases" "$CONFIG" "$CONFIG/generations" "$DATA" "${WAL%/*}" \
  "$BIN/etcd" "$BIN/etcdctl" "$BIN/etcdutl" "$INSTALL"/releases/*/etcd "$INSTALL"/releases/*/etcdctl "$INSTALL"/releases/*/etcdutl \
  "$CONFIG/active" "$CONFIG/fallback" "$CONFIG/newer" "$CONFIG/previous" "$CONFIG"/generations/*/* "$CONFIG"/generations/*/ssl/*
for p in "$INSTALL" "$CONFIG" ${ADOPTED:+"$DATA" "${WAL%/*}"}; do
  while p=${p%/*} && [ -n "$p" ]; do set -- "$@" "$p"; done
done
# Before the first deploy, these folders may belong to etcd's user.
case $* in *"$NEWLINE"*) for f; do shift; case $f in *"$NEWLINE"*) ;; *) set -- "$@" "$f";; esac; done;; esac
stats=$(exec stat -c 'stat %n|%F|%a|%U|%G|%s|%Y|%N' "$@" 2>/dev/null) || :
printf '%s\n' "$stats"
for entry in "exposed:$INSTALL" "exposed-config:$CONFIG"; do
  # A link leads through other folders than those of its own path.
  if [ ! -L "${entry#*:}" ]; then entry=${entry%/*}; fi
  p=${entry#*:}
  case $p in /etc|/opt) continue;; esac
  while [ -n "$p" ] && is_plain "$p"; do p=${p%/*}; done
  if [ -n "$p" ]; then p=$(exposed_part "${entry#*:}"); fi
  if [ -n "$p" ]; then v "${entry%%:*}" "$p"; fi
done
set --
for f in "$UNIT_FILE" "$CONFIG"/generations/*/etcd.* "$CONFIG"/generations/*/ssl/*; do if [ -f "$f" ]; then set -- "$@" "$f"; fi; done
if [ -d "$BACKUP_JOB" ]; then
  v backup present
  case $timer in *UnitFileState=enabled*) ;; *) timer=;; esac
  case $timer in
    *ActiveState=active*)
      for f in "$BACKUP_JOB"/* "${UNIT_FILE%/*}/$BACKUP_UNIT.service" "${UNIT_FILE%/*}/$BACKUP_UNIT.timer"; do
        if [ -f "$f" ]; then v backup-file "$f"; set -- "$@" "$f"; fi
      done;;
    ?*) v backup "paused yes";;
  esac
  for name in good due failed untried; do
    if [ -f "$BACKUP_JOB/.$name" ] && { read -r line && { read -r failure_kind || :; }; } <"$BACKUP_JOB/.$name"; then
      v backup "$name $line"
      if [ -n "$failure_kind" ]; then v backup "$name-kind $failure_kind"; fi
    fi
  done
fi
if [ $# != 0 ]; then section sha256 sha256sum "$@"; fi
if [ -f "$CONFIG/layout" ]; then read -r line <"$CONFIG/layout" || :; v layout "$line"; fi
files=$CONFIG/active
if is_layout1; then files=$CONFIG; each_found report_found; fi
if [ -f "$CONFIG/rolled-back" ]; then read -r line <"$CONFIG/rolled-back" || :; v rolled-back "$line"; fi
if [ -f "$UNIT_FILE" ]; then want file unit-text "$UNIT_FILE"; elif [ -e "$UNIT_FILE" ]; then v odd "$UNIT_FILE"; fi
for name in ca peer-ca server peer; do
  f=$files/ssl/$name.pem
  if [ -z "$SOURCES" ]; then want file "certificate $name" "$f"; elif [ -f "$f" ]; then v certificate "$name $(public "$f")"; fi
done
want file revoked "$files/ssl/crl.der"
for source in $SOURCES; do
  if [ -f "${source#*:}" ]; then v source "${source%%:*} $(sha256sum <"${source#*:}" | head -c 64) $(public "${source#*:}")"; fi
done
for source in ${ADOPTED:+$SOURCES}; do
  case $source in ca.pem:*|peer-ca.pem:*) source=${source#*:};; *) continue;; esac
  for file in "${source%.*}-key.pem" "${source%.*}.key"; do if [ -f "$file" ]; then v ca-key "$source $file"; fi; done
done
f=$CONFIG/previous
if [ -L "$CONFIG/fallback" ]; then f=$CONFIG/fallback; fi
want file previous-environment "$f/etcd.conf"
report_missing_files "$f/etcd.conf"
# A member that runs tells the size itself.
if [ "${active:-}" != active ]; then report_database_pages "$DATA/member/snap/db"; fi
# Only a copy from elsewhere is closed to other users, and may have a key beside the certificate.
if [ -f "$f/ssl/server.pem" ]; then
  case $stats in
    *'/ssl/server.pem|regular file|600|'*) v previous-certificate "$(public "$f/ssl/server.pem" 2>/dev/null)";;
    *) want file previous-certificate "$f/ssl/server.pem";;
  esac
fi
for f in "${SPEC_FILE%/*}"/*.spec; do
  if [ "$f" = "$SPEC_FILE" ]; then want file specs "$f"; else want file other-specs "$f"; fi
done
want file environment "$files/etcd.conf"
for key in left-out successors pki-record dependents; do want lines "$key" "$CONFIG/$key"; done
for f in "$INSTALL"/releases/*/.archive; do name=${f%/*}; want lines "release ${name##*/}" "$f"; done
# Before the data: the unit deletes the file once there is some.
length=1024
if [ -f "$CONFIG/join" ]; then want file join "$CONFIG/join"; length=16384; fi
if [ -n "$wanted" ]; then with_lines "$wanted" section files grep -azHZ ''; fi
if [ "$files" = "$CONFIG" ] && line=$(found_join); then v join "$(printf '%s\n' "$line" | base64 -w 0)"; length=16384; fi
if [ -d "$DATA" ]; then
  for entry in "$DATA"/* "$DATA"/.[!.]*; do
    case ${entry##*/} in "$TRASH"|"$OLD_DATA"*|"$RESTORE_DATA"*) continue;; esac
    if of_disk "${entry##*/}"; then continue; fi
    if [ -e "$entry" ]; then v data present; break; fi
  done
fi
# The previous restore is the last one until the next has a stage.
key=restore
for at in "$CONFIG/restore" "$CONFIG/restore.previous"; do
  if [ ! -f "$at/stage" ]; then continue; fi
  read -r name <"$at/folder" || name=none
  there=false old=false release='' options=''
  if [ -d "$DATA/$name" ] && { [ "$WAL" = "$DATA/member/wal" ] || [ -d "${WAL%/*}/$name" ]; }; then there=true; fi
  if [ -s "$DATA/$name/old/snap/db" ]; then old=$there; fi
  for entry in "$at"/generation/*; do
    report_missing_files "$entry/etcd.conf"
    if [ -f "$entry/etcd.conf" ]; then release=$(readlink "$entry/bin") || :; options=$(base64 -w 0 <"$entry/etcd.conf"); fi
  done
  line="\"has_data\": $there, \"has_old\": $old, \"old_release\": \"${release##*/}\", \"old_environment\": \"$options\""
  v "$key" "{\"stage\": \"$(cat "$at/stage")\", $line, \"record\": $(cat "$at/record")}"
  key=restore.previous
done
if [ -e "$SWAP_BLOCK" ]; then v start-block swap; fi
if [ -e "$STOP_BLOCK" ]; then v start-block stop; fi
if [ -e "$RETIRED" ]; then
  v retired "$RETIRED"
  if is_retired_by destroy; then v destroyed yes; fi
fi
for entry in "$DATA/$OLD_DATA"*; do if [ -d "$entry" ]; then v old-data yes; break; fi; done
for entry in "$DATA/$RESTORE_DATA"*; do if [ -d "$entry" ]; then v restore-data yes; fi; done
if [ -e "$CONFIG/fence" ]; then v fenced yes; fi
# Data that root restored or copied.
case $WAL in "$DATA"/member/*) set -- "$DATA/member";; *) set -- "$DATA/member" "$WAL";; esac
if [ -e "$DATA/member" ] || [ -e "$WAL" ]; then
  line=$(exec find "$@" ! -type l ! -user "$ACCOUNT" \( -type d -o -links 1 \) -print -quit 2>/dev/null) || :
  if [ -n "$line" ]; then v not-owned "$line"; fi
fi
# A folder above the data of an adopted member that our user could not pass.
for folder in ${ADOPTED:+"$DATA" "${WAL%/*}"}; do
  while folder=${folder%/*} && [ -n "$folder" ]; do
    case $folder/ in "$DATA"/*) continue;; esac
    if is_plain "$folder"; then continue; fi
    case $(stat -L -c '%A %U %G' "$folder" 2>/dev/null) in
      ''|?????????[xt]*|*" $ACCOUNT "*|??????[xs]*" $ACCOUNT") ;;
      *) v closed "$folder";;
    esac
  done
done
wal='' count=0
for entry in "$WAL"/*.wal; do if is_numbered "$entry"; then wal=$entry count=$((count + 1)); fi; done
v wal-files "$count"
if [ -z "$wal" ] && [ -e "$DATA/member" ]; then v without-wal yes; fi
if [ -n "$wal" ] && [ ! -s "$DATA/member/snap/db" ]; then v without-database yes; fi
if [ -n "$wal" ]; then section wal wal_head "$length" "$wal"; fi
# Their names are numbers of the same length, so the last one is the newest.
snap=
for entry in "$DATA"/member/snap/*.snap; do if is_numbered "$entry"; then snap=${entry##*/}; fi; done
if [ -n "$snap" ]; then v raft-snapshot "$snap"; fi
# The kernel's tables take longer to read, since it looks for connections, too.
has_ss=yes
line=$(exec 2>/dev/null; exec ss -Hltn "$PORT_FILTER") || has_ss='' line=$(listeners)
# The listeners must be those of the moment at which the unit was read.
if [ "${pid:-}" = 0 ] && [ -n "$line" ] && only_new_process_listens; then line=''; fi
if [ -n "$has_ss" ]; then
  section socket printf %s "$line"
elif [ -n "$line" ]; then
  printf '%s\n' "$line" | while read -r local _; do v listen "$local"; done
fi
if command -v ip >/dev/null 2>&1; then
  # The others know the member at this address. The inventory may have another one by now.
  own=
  if [ -f "$files/etcd.conf" ] && [ -r "$files/etcd.conf" ]; then
    while IFS= read -r line; do
      case $line in ETCD_INITIAL_ADVERTISE_PEER_URLS=http*) own=${line#*://}; own=${own%:*}; own=${own#\[}; own=${own%\]}; break;; esac
    done <"$files/etcd.conf"
  fi
  case $own in ''|*[!0-9a-f.:]*) own=;; *) own="route get $own";; esac
  # The line about `lo` separates the two kinds of routes.
  section routes ip -o -force -batch - <<END
route show table all proto $FORMER_ROUTES
link show lo
address show
$ROUTES
$own
END
fi
# Last, since sudo may have taken long before the first line.
if [ -z "$AGAIN" ]; then v clock "$(date +%s.%N)"; fi
