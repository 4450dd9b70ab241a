# shellcheck shell=sh disable=SC2154,SC2034
# inputs: CLUSTER FOLDER IS_DEFAULT MEMBER
# This member's backups in the working folder.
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

# Prints the files that have a manifest, the newest first: those that this member has taken, or has got from a member that left.
list_own_files() {
  for file in "$CLUSTER"-????????T??????Z-*.db*; do
    case $file in *[!A-Za-z0-9._-]*) continue;; *.db|*.db.age|*.db.gz|*.db.gz.age) ;; *) continue;; esac
    stem=${file%.db*}
    if [ "${stem#"$CLUSTER"-????????T??????Z-}" != "$MEMBER" ] && [ ! -e ".$file.kept-by-$MEMBER" ]; then continue; fi
    if [ -f "$file" ] && [ ! -L "$file" ] && [ -f "$stem.json" ]; then echo "$file"; fi
  done | sort -r
}

# read_manifest_field NAME:VALUE: of a name that occurs at several depths, the first value counts.
read_manifest_field() {
  case $1 in
    file:*) described_file=${described_file:-${1#*:}};;
    cluster_id:*) id=${id:-${1#*:}};;
    state:damaged) tags=$tags+damaged;;
    before_break:keys) tags=$tags+fall;;
    before_break:*) tags=$tags+break;;
    is_misdated:true) tags=$tags+misdated;;
    is_extra:true) tags=$tags+extra;;
    *:*[!0-9]*|*:???????????????????*) ;;
    format:*) format=${format:-${1#*:}};;
    revision:*) revision=${revision:-${1#*:}};;
    keys:*) keys=${keys:-${1#*:}};;
  esac
}

# Prints a row for each backup, the newest first: `FILE,CLUSTER_ID,REVISION,KEYS,TAGS`. What the manifest lacks is empty.
# One program reads all manifests, so that a hundred backups cost little more than one.
# shellcheck disable=SC2046,SC2086
list_all_rows() {
  files=$(list_own_files) manifests='' manifest=''
  if [ -z "$files" ]; then return 0; fi
  for file in $files; do manifests="$manifests ${file%.db*}.json"; done
  names='format|file|cluster_id|revision|keys|state|before_break|is_misdated|is_extra'
  set -- $(grep -aHoE "\"($names)\": *\"?[A-Za-z0-9._-]+" $manifests | tr -d ' "')
  for file in $files; do
    if [ "${file%.db*}.json" != "$manifest" ]; then
      manifest=${file%.db*}.json described_file='' format='' id='' revision='' keys='' tags=''
      while [ $# != 0 ] && [ "${1%%:*}" = "$manifest" ]; do read_manifest_field "${1#*:}"; shift; done
    fi
    # A user may have made this file from the one that the manifest describes, as with `gunzip -k`.
    if [ "${described_file:-$file}" != "$file" ]; then continue; fi
    case $file in *.gz|*.gz.age) known_format=2;; *) known_format=1;; esac
    if [ "${format:-1}" -gt "$known_format" ]; then tags=$tags+format=$format; fi
    echo "$file,$id,$revision,$keys,$tags"
  done
}

# read_row ROW: sets `file`, `id`, `revision`, `keys` and `tags`.
read_row() {
  file=${1%%,*}; set -- "${1#*,}"
  id=${1%%,*}; set -- "${1#*,}"
  revision=${1%%,*}; set -- "${1#*,}"
  keys=${1%%,*} tags=${1#*,}
}

has_tag() { case $tags in *"+$1"*) return 0;; *) return 1;; esac; }

# The rows without those of a newer etcd-ha, whose backups are neither copied nor deleted. The default job sees only its own
# backups, since the user may want to keep those of an earlier schedule.
list_rows() {
  for row in $(list_all_rows); do
    read_row "$row"
    if [ "$IS_DEFAULT" = true ] && [ ! -e ".$file.by-default-job" ]; then continue; fi
    if ! has_tag format=; then echo "$row"; fi
  done
}

# mark FILE MARK
mark() { : >"$private/mark" && mv -T "$private/mark" ".$1.$2"; }

delete() { rm -f "$1" "${1%.db*}.json" ".$1".*; }

# Whether the backup of the row that was read last has the digest in its manifest.
is_intact() { ! has_tag damaged && [ "$(digest "$file")" = "$(word sha256 <"${file%.db*}.json")" ]; }
