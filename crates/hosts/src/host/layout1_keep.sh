# shellcheck shell=sh
# inputs: CONFIG
# keep_generation LINK GENERATION FOLDER UNIT RELEASE CERTIFICATES: copies found files into a generation, and points a link to it.
keep_generation() {
  if [ ! -d "generations/$2" ]; then
    copy=generations/.incoming.found
    rm -rf "$copy"
    mkdir -m 755 "$copy"
    cp -a "$3/etcd.conf" "$copy"
    if [ -f "$4" ]; then cp -a "$4" "$copy/etcd.service"; fi
    if [ -d "$6" ]; then cp -a "$6/." "$copy/ssl"; fi
    if [ -n "$5" ]; then ln -s "$5" "$copy/bin"; fi
    find "$copy" ! -type l -exec sync ${SYNC_FLAG:+-d} {} +
    mv -T "$copy" "generations/$2"
    sync generations
  fi
  link "$1" "generations/$2"
}

# keep_found: makes generations of the files of layout 1. The old paths become links into `active`, so the process and its unit
# notice nothing, and a rollback can return to that unit. It can be interrupted anywhere: `etcd.conf` changes last.
keep_found() {
  require_own
  # The rollback timer of layout 1 would replace the links.
  (TIMER=etcd-ha-way-back; stop_timer)
  if [ ! -d generations ]; then mkdir -m 755 generations; fi
  if found_join >.join.new; then sync .join.new; mv -T .join.new join; else rm -f .join.new; fi
  each_found keep_generation .
  sync .
  if [ -L "$program" ]; then (
    enter "${program%/*}"
    for name in etcd etcdctl etcdutl; do if [ -L "$name" ]; then link "$name" "$CONFIG/active/bin/$name"; fi; done
    sync .
  ); fi
  if [ -L ssl ]; then link ssl active/ssl; fi
  rm -rf .previous.old
  if [ -e .previous ]; then mv -T .previous .previous.old; fi
  sync .
  rm -rf .previous.old .previous.new .next .failed .taken-back .ssl-*
  link etcd.conf active/etcd.conf
  sync .
}
