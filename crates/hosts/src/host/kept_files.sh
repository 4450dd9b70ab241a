# shellcheck shell=sh
# Facts that tell whether files from before a change still fit the host and its data.

# report_missing_files FILE: reports the files that this environment file names, and that do not exist.
report_missing_files() {
  if [ ! -f "$1" ] || [ ! -r "$1" ]; then return; fi
  while IFS='=' read -r variable value; do
    case $variable=$value in ETCD_*_FILE=/*) if [ ! -e "$value" ]; then v missing-file "$value"; fi;; esac
  done <"$1"
}

# report_database_pages FILE: reports the size of a page and the number of pages in use, as each of the two headers has them. The
# file itself grows in steps of 16 MiB, so its size is not what etcd compares with its quota.
report_database_pages() {
  database=$1 bolt_magic=3977042669 magic_offset=16 page_count_offset=56
  if [ ! -f "$database" ]; then return; fi
  # The magic number, the version, and the size of a page.
  # shellcheck disable=SC2046
  set -- $(od -An -tu4 -j "$magic_offset" -N 12 "$database" 2>/dev/null)
  if [ $# != 3 ] || [ "$1" != "$bolt_magic" ]; then return; fi
  for header in 0 "$3"; do
    v database-pages "$3 $(od -An -tu8 -j $((header + page_count_offset)) -N 8 "$database" 2>/dev/null)"
  done
}
