# shellcheck shell=sh disable=SC2154,SC2086
# inputs: CLUSTER JOB KEEP KEEP_PERIODS
# Decides which of this member's backups to delete. The controller has the same rules in `retention/rules.rs`, except that it
# keeps the backups before all falls of the key count.

# The rows whose names tell their order. A wrong clock has named one that comes after the last one taken, or that the controller
# has marked. Those stay.
#
# Once backups are encrypted, a plain one of the default job gets a tag: `replaced` if a controller has decrypted a later backup,
# and otherwise `needed`, since the recipient may be wrong.
list_ordered_rows() {
  all_rows=$(list_rows)
  newest=$(cat "$JOB/.newest" 2>/dev/null) || :
  case $all_rows in *"$newest,"*) ;; *) newest=;; esac
  decrypted_at=$(cat "$JOB/.decrypted" 2>/dev/null) || :
  for row in $all_rows; do
    read_row "$row"
    if [ "$file" = "$newest" ]; then newest=; fi
    if [ -n "$newest" ] || has_tag misdated; then continue; fi
    if [ -e "$JOB/recipients" ] && [ -e ".$file.by-default-job" ] && [ "$file" = "${file%.age}" ]; then
      read_time_of_file
      if [ "$day$time_of_day" -lt "${decrypted_at:-0}" ]; then row=$row+replaced; else row=$row+needed; fi
    fi
    echo "$row"
  done
}

# Sets `day` to YYYYMMDD and `time_of_day` to HHMMSS.
read_time_of_file() {
  set -- "${file#"$CLUSTER"-}"
  set -- "${1%%Z-*}"
  day=${1%T*} time_of_day=${1#*T}
}

# print_kept LAST HOURS DAYS WEEKS MONTHS ROWS: prints the last backups, and the newest one in each of the last periods that have one.
print_kept() {
  last_left=$1 hours_left=$2 days_left=$3 weeks_left=$4 months_left=$5
  newer_hour='' newer_day='' newer_week=''
  for row in $6; do
    file=${row%%,*}
    read_time_of_file
    hour=$day${time_of_day%????} week=$newer_week
    if [ "$weeks_left" -gt 0 ] && [ "$day" != "$newer_day" ]; then week=$(date -u -d "$day" +%G%V) || continue; fi
    if [ $((last_left -= 1)) -ge 0 ]; then echo "$file"; fi
    if [ "$hour" != "$newer_hour" ] && [ $((hours_left -= 1)) -ge 0 ]; then echo "$file"; fi
    if [ "$day" != "$newer_day" ] && [ $((days_left -= 1)) -ge 0 ]; then echo "$file"; fi
    if [ "$week" != "$newer_week" ] && [ $((weeks_left -= 1)) -ge 0 ]; then echo "$file"; fi
    if [ "${day%??}" != "${newer_day%??}" ] && [ $((months_left -= 1)) -ge 0 ]; then echo "$file"; fi
    newer_hour=$hour newer_day=$day newer_week=$week
  done
}

# print_wanted LAST HOURS DAYS WEEKS MONTHS ROWS: applies the rules to all backups, and again to the scheduled ones alone, so that an
# extra round displaces none. The same goes for the backups of the present cluster ID.
print_wanted() {
  usable='' scheduled='' present='' present_scheduled='' present_id=''
  for row in $6; do
    read_row "$row"
    if has_tag damaged || has_tag replaced; then continue; fi
    present_id=${present_id:-$id} usable="$usable $row"
    if [ "$id" = "$present_id" ]; then present="$present $row"; fi
    if has_tag extra; then continue; fi
    scheduled="$scheduled $row"
    if [ "$id" = "$present_id" ]; then present_scheduled="$present_scheduled $row"; fi
  done
  for series in "$usable" "$scheduled" "$present" "$present_scheduled"; do print_kept "$1" "$2" "$3" "$4" "$5" "$series"; done
}

# compare_with_newer ID:REVISION:KEYS: sets `sign` if a newer backup does not continue the one whose row was read last. The sign is
# `break` for another cluster ID or a lower revision, and `fall` if it only has less than half of the keys.
compare_with_newer() {
  set -- "${1%%:*}" "${1#*:}"
  set -- "$1" "${2%:*}" "${2#*:}"
  if [ "$1" != "$id" ]; then sign='break'; fi
  if [ -n "$revision" ] && [ -n "$2" ] && [ "$2" -lt "$revision" ]; then sign='break'; fi
  if [ -n "$keys" ] && [ -n "$3" ] && [ $(($3 * 2)) -lt "$keys" ]; then sign=${sign:-fall}; fi
}

# Finds out whether a sign of lost data follows the backup whose row was read last, and marks that backup, since the backups that
# show the sign go later. `sign` stays set until an intact backup is found, unless none has to be.
protect_before_sign() {
  for other in $newer; do compare_with_newer "$other"; done
  # The controller may know of a sign that only the backups of other members show.
  if [ -e ".$file.before-break" ] || has_tag break; then sign='break'; fi
  if [ -e ".$file.before-fall" ] || has_tag fall; then sign=${sign:-fall}; fi
  if [ -z "$sign" ]; then return 0; fi
  fewest=''
  [ -e ".$file.before-$sign" ] || mark "$file" "before-$sign" || return
  if [ "$sign" = break ] || [ "$falls" -lt 2 ]; then
    stays=yes
  elif [ "${keys:-0}" -le "$most_keys" ]; then
    sign=''
  fi
}

# The backup whose row was read last is the last intact one before a fall.
count_fall() {
  falls=$((falls + 1))
  if [ "${keys:-0}" -gt "$most_keys" ]; then most_keys=${keys:-0} largest=$file; fi
}

# expendable LAST HOURS DAYS WEEKS MONTHS: prints the backups that those rules do not keep, the oldest first. These stay as well:
# - all up to the newest that is read and found intact now, and the newest intact one that was compared with other members;
# - the last intact one before each break;
# - of the last intact ones before falls, the newest two and the one with the most keys;
# - those whose manifests lack the numbers, and their neighbours, since there may be a break between them.
expendable() {
  rows=$(list_ordered_rows)
  wanted=$(print_wanted "$@" "$rows")
  kept=0 intact='' compared='' sign='' newer='' fewest='' unknown='' candidate='' result='' falls=0 most_keys=-1 largest=''
  for row in $rows; do
    read_row "$row"
    stays='' usable=yes neighbour=$unknown
    if [ -z "$intact" ] || has_tag needed; then stays=yes; fi
    if [ "$kept" -lt "$1" ] && ! has_tag replaced; then stays=yes; fi
    case $wanted in *"$file"*) stays=yes;; esac
    protect_before_sign || return
    if [ -z "$revision" ] || [ -z "$keys" ]; then neighbour=''; fi
    if [ -z "$intact" ] || { [ -z "$compared" ] && [ ! -e ".$file.uncompared" ]; }; then is_first_good=yes; else is_first_good=''; fi
    if [ -n "$sign$neighbour$is_first_good" ]; then is_intact || usable=''; elif has_tag damaged; then usable=''; fi
    if [ -z "$usable" ]; then
      newer="$newer $id:$revision:$keys"
      if [ -z "$stays" ]; then result="$result $file"; fi
      continue
    fi
    if [ -n "$is_first_good$unknown" ]; then stays=yes; fi
    if [ -n "$is_first_good" ] && [ ! -e ".$file.uncompared" ]; then compared=yes; fi
    if [ "$sign" = fall ]; then count_fall; fi
    intact=yes sign='' unknown=''
    if [ -z "$revision" ] || [ -z "$keys" ]; then unknown=yes stays=yes candidate=''; fi
    # A deletion may have lasted for several rounds, so the fewest keys since the last sign count.
    if [ -n "$keys" ] && [ "$keys" -le "${fewest:-$keys}" ]; then fewest=$keys; fi
    kept=$((kept + 1)) newer=$id:$revision:$fewest result="$result $candidate" candidate=''
    if [ -z "$stays" ]; then candidate=$file; fi
  done
  sync . || return
  for file in $result $candidate; do
    if [ "$file" != "$largest" ]; then echo "$file"; fi
  done | sort
}

has_replaced_backups() {
  [ -e "$JOB/.decrypted" ] || return 1
  case $(list_ordered_rows) in *+replaced*) return 0;; *) return 1;; esac
}

rotate() {
  for row in $(list_all_rows); do
    case $row in *+format=*) echo "${row%%,*} stays: its manifest has format ${row##*=}; use a newer etcd-ha" >&2;; esac
  done
  old=$(expendable "$KEEP" $KEEP_PERIODS)
  for file in $old; do delete "$file"; done
}
