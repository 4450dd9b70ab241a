# shellcheck shell=sh
# inputs: CONFIG
# report_found LINK GENERATION FOLDER UNIT RELEASE CERTIFICATES: prints the facts about a generation as they are after `keep_found`.
report_found() {
  report_link "$CONFIG/$1" "generations/$2"
  if [ -n "$5" ]; then report_link "$CONFIG/generations/$2/bin" "$5"; fi
  report_file "$CONFIG/generations/$2/etcd.service" "$4"
  report_file "$CONFIG/generations/$2/etcd.conf" "$3/etcd.conf"
  for f in "$6/." "$6"/*; do name=ssl${f#"$6"}; report_file "$CONFIG/generations/$2/${name%/.}" "$f"; done
}

report_link() { v stat "$1|symbolic link|777|root|root|0|0|$1 -> $2"; }

# report_file PATH FILE: prints the facts about FILE under another path.
report_file() {
  if [ ! -e "$2" ]; then return; fi
  v stat "$1|$(stat -c '%F|%a|%U|%G|%s|%Y|' "$2")"
  if [ -f "$2" ]; then v sha256 "$(sha256sum 2>/dev/null <"$2" | head -c 64)  $1"; fi
}
