# shellcheck shell=sh disable=SC2154
# inputs: CLUSTER FOLDER IS_DEFAULT JOB KEEP KEEP_PERIODS MEMBER
# This member's backups in the working folder, and which of them to delete.
#
# On a share, other users may write to that folder. So root writes only into a private folder, and renames the files from there.

# open_folder PURPOSE: enters the folder of the backups, and sets `private`.
open_folder() {
  (enter "$FOLDER" 700) || fail "cannot write to $FOLDER: $(enter "$FOLDER" 700 2>&1 | head -n 1)" folder
  enter "$FOLDER"
  incoming=.incoming-$CLUSTER-$MEMBER.$1 private=/proc/self/fd/4
  rm -rf "$incoming" ".incoming-$CLUSTER-$MEMBER.db"*
  said=$(mkdir "$incoming" 2>&1) || fail "cannot write to $FOLDER: ${said##*: }" folder
  exec 4<"$incoming"
  # A share that squashes root gives its files to another user.
  owner=$(stat -c %u "$(mktemp "$private/XXXXXX")")
  if ! is_open 4 "$incoming" || [ "$(stat -c %u "$private/.")" != "$owner" ]; then fail "another user changed $FOLDER/$incoming" folder; fi
  if [ "$owner" = 0 ] && [ $(($(stat -c 0%a .) & 2)) != 0 ]; then close_folder; fail "all users can write to $FOLDER" folder; fi
}

close_folder() { rm -rf "$incoming"; }

# is_open DESCRIPTOR NAME: whether it is that entry of the working folder, and not the target of a link.
is_open() { [ "$(readlink "/proc/self/fd/$1")" = "$(pwd -P)/$2" ]; }

sha256() { set -- "$(sha256sum)"; echo "${1%% *}"; }

digest() { sha256 <"$1"; }

# number NAME, word NAME: the first value of that name in JSON, at any depth. Without `^`, some seds take minutes for a long line.
number() { sed -n "/^.*\"$1\": *\([0-9]\{1,18\}\).*/{s//\1/p;q;}"; }
word() { sed -n "/^.*\"$1\": *\"\([0-9a-z]*\)\".*/{s//\1/p;q;}"; }

# The backups that have a manifest, the newest first.
all_backups() {
  for file in "$CLUSTER"-????????T??????Z-"$MEMBER".db*; do
    case ${file#"$CLUSTER"-????????T??????Z-"$MEMBER"} in .db|.db.age|.db.gz|.db.gz.age) ;; *) continue;; esac
    case $file in *[!A-Za-z0-9._-]*) continue;; esac
    if [ -f "$file" ] && [ ! -L "$file" ] && [ -f "${file%.db*}.json" ] && ! is_copy_by_hand "$file"; then echo "$file"; fi
  done | sort -r
}

# is_copy_by_hand FILE: whether the manifest describes another file, from which a user has made this one, as with `gunzip -k`.
is_copy_by_hand() { grep -q '"file":' "${1%.db*}.json" && ! grep -qF "\"$1\"" "${1%.db*}.json"; }

# format_of FILE: the version of its manifest's format.
format_of() { set -- "$(number format <"${1%.db*}.json")"; echo "${1:-1}"; }

# has_known_format FILE: whether this job can read the manifest. That of a compressed backup has format 2.
has_known_format() {
  case $1 in *.db.gz|*.db.gz.age) [ "$(format_of "$1")" -le 2 ];; *) [ "$(format_of "$1")" -le 1 ];; esac
}

# The backups without those of a newer etcd-ha, which are neither copied nor deleted. The default job sees only its own, since
# the user may want to keep those of an earlier schedule.
backups() {
  for file in $(all_backups); do
    if [ "$IS_DEFAULT" = true ] && [ ! -e ".$file.by-default-job" ]; then continue; fi
    if has_known_format "$file"; then echo "$file"; fi
  done
}

# mark FILE MARK
mark() { : >"$private/mark" && mv -T "$private/mark" ".$1.$2"; }

delete() { rm -f "$1" "${1%.db*}.json" ".$1".*; }

is_marked_damaged() { grep -q '"state": *"damaged"' "${1%.db*}.json"; }

is_intact() { ! is_marked_damaged "$1" && [ "$(digest "$1")" = "$(word sha256 <"${1%.db*}.json")" ]; }

# position FILE: prints `CLUSTER_ID:REVISION:KEYS`. What the manifest lacks is empty.
position() {
  set -- "${1%.db*}.json"
  echo "$(word cluster_id <"$1"):$(number revision <"$1"):$(number keys <"$1")"
}

# is_break OLDER NEWER: whether the history is known to break between two positions.
is_break() {
  if [ "${1%%:*}" != "${2%%:*}" ]; then return 0; fi
  set -- "${1#*:}" "${2#*:}"
  set -- "${1%:*}" "${2%:*}" "${1#*:}" "${2#*:}"
  { [ -n "$1" ] && [ -n "$2" ] && [ "$2" -lt "$1" ]; } || { [ -n "$3" ] && [ -n "$4" ] && [ $(($4 * 2)) -lt "$3" ]; }
}

# The backups whose names tell their order. A wrong clock has named one that comes after the last one taken, or that the controller
# has marked. Those stay.
ordered_backups() {
  newest=$(cat "$JOB/.newest" 2>/dev/null) || :
  if [ ! -f "$newest" ] || ! backups | grep -xF "$newest" >/dev/null; then newest=; fi
  for file in $(backups); do
    if [ "$file" = "$newest" ]; then newest=; fi
    if [ -z "$newest" ] && ! grep -q '"is_misdated": *true' "${file%.db*}.json"; then echo "$file"; fi
  done
}

# newest_of_periods FORMAT COUNT: prints the newest backup in each of the last COUNT periods that have one. FORMAT is for `date`.
newest_of_periods() {
  left=$2 last_period=
  for file in $(ordered_backups); do
    if [ "$left" = 0 ]; then break; fi
    if is_marked_damaged "$file"; then continue; fi
    hour=$(echo "${file#"$CLUSTER"-}" | sed 's/^\(........\)T\(..\).*/\1 \2:00/')
    period=$(date -u -d "$hour" "+$1") || continue
    if [ "$period" != "$last_period" ]; then echo "$file"; left=$((left - 1)); fi
    last_period=$period
  done
}

# kept_for_periods HOURS DAYS WEEKS MONTHS: the controller has the same rules in `retention/rules.rs`.
kept_for_periods() {
  newest_of_periods %Y%m%d%H "$1"
  newest_of_periods %Y%m%d "$2"
  newest_of_periods %G%V "$3"
  newest_of_periods %Y%m "$4"
}

# expendable COUNT [FILES]: prints the backups that may go if so many stay, the oldest first. These stay as well:
# - FILES, which has a name per line;
# - all up to the newest that is read and found intact now, and the newest intact one that was compared with other members;
# - the last intact one before each break. It gets a mark, since the backups that show the break go later;
# - those whose manifests lack the numbers, and their neighbours, since there may be a break between them.
expendable() {
  kept=0 intact='' compared='' broken='' newer='' fewest='' unknown='' candidate='' result=''
  for file in $(ordered_backups); do
    here=$(position "$file") stays=
    if [ "$kept" -lt "$1" ] || [ -z "$intact" ]; then stays=yes; fi
    case ${2:-} in *"$file"*) stays=yes;; esac
    for other in $newer; do if is_break "$here" "$other"; then broken=yes; fi; done
    # The controller may know of a break that only the backups of other members show.
    if [ -e ".$file.before-break" ] || grep -q '"before_break":' "${file%.db*}.json"; then broken=yes; fi
    if [ -n "$broken" ]; then
      stays=yes fewest=''
      [ -e ".$file.before-break" ] || mark "$file" before-break || return
    fi
    usable=yes
    case $here in *::*|*:) neighbour='';; *) neighbour=$unknown;; esac
    if [ -n "$broken$neighbour" ] || [ -z "$intact" ] || { [ -z "$compared" ] && [ ! -e ".$file.uncompared" ]; }; then
      if is_intact "$file"; then
        intact=yes broken='' stays=yes
        if [ ! -e ".$file.uncompared" ]; then compared=yes; fi
      else
        usable=
      fi
    elif is_marked_damaged "$file"; then
      usable=
    fi
    if [ -z "$usable" ]; then
      newer="$newer $here"
      if [ -z "$stays" ]; then result="$result $file"; fi
      continue
    fi
    if [ -n "$unknown" ]; then stays=yes; fi
    case $here in *::*|*:) unknown=yes stays=yes candidate='';; *) unknown='';; esac
    # A deletion may have lasted for several rounds, so the fewest keys since the last break count.
    if [ -n "${here##*:}" ] && [ "${here##*:}" -le "${fewest:-${here##*:}}" ]; then fewest=${here##*:}; fi
    kept=$((kept + 1)) newer=${here%:*}:$fewest result="$result $candidate" candidate=
    if [ -z "$stays" ]; then candidate=$file; fi
  done
  sync . || return
  for file in $result $candidate; do echo "$file"; done | sort
}

rotate() {
  for file in $(all_backups); do
    if ! has_known_format "$file"; then echo "$file stays: its manifest has format $(format_of "$file"); use a newer etcd-ha" >&2; fi
  done
  # shellcheck disable=SC2086
  old=$(expendable "$KEEP" "$(kept_for_periods $KEEP_PERIODS)")
  for file in $old; do delete "$file"; done
}
