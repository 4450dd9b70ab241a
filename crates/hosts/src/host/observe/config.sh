# shellcheck shell=sh
# inputs: ADOPTED BACKUP_JOB BACKUP_UNIT CONFIG DATA INSTALL MAINTENANCE_UNIT SOURCES SPEC_FILE UNIT UNIT_FILE
# Facts about the member's options, its certificates and its backup job.

# Prints the digests of the unit, of the files of all generations, and of the files of a backup job whose timer runs. The state of
# that job is reported on the way, so that a single `sha256sum` reads all files.
report_digests_and_backup_job() {
  for member_file in "$UNIT_FILE" "$CONFIG"/generations/*/etcd.* "$CONFIG"/generations/*/ssl/*; do
    if [ -f "$member_file" ]; then set -- "$@" "$member_file"; fi
  done
  if [ -d "$BACKUP_JOB" ]; then
    v backup present
    if [ ! -e "$BACKUP_JOB/unit.timer" ] && [ -e "$BACKUP_JOB/unit.maintain" ]; then v backup "maintains-only yes"; fi
    if { backup_timer_has UnitFileState=enabled && backup_timer_has ActiveState=active; } || [ ! -e "$BACKUP_JOB/unit.timer" ]; then
      units=${UNIT_FILE%/*} running_service=''
      # systemd deletes that directory when the service ends.
      if [ -d "/run/$MAINTENANCE_UNIT" ]; then running_service=$units/multi-user.target.wants/$MAINTENANCE_UNIT.service; fi
      for job_file in "$BACKUP_JOB"/* "$running_service" "$units/$BACKUP_UNIT.service" "$units/$BACKUP_UNIT.timer"; do
        if [ -f "$job_file" ]; then v backup-file "$job_file"; set -- "$@" "$job_file"; fi
      done
    elif backup_timer_has UnitFileState=enabled; then
      v backup "paused yes"
    fi
    report_backup_results
    report_backup_user
  fi
  report_drill
  if [ $# != 0 ]; then print_section sha256 sha256sum "$@"; fi
}

# backup_timer_has NAME=VALUE: whether systemd has shown this property for the backup timer.
backup_timer_has() {
  case $backup_timer_properties in *"$1"*) return 0;; esac
  return 1
}

# Reports the user as whom the backup job logs in. Each of the two files has `USER:PASSWORD`, and the job prefers the first.
report_backup_user() {
  for login_file in "$BACKUP_JOB/login" "$BACKUP_JOB/.own-login"; do
    if [ -f "$login_file" ] && [ ! -L "$login_file" ] && IFS=: read -r job_user _ <"$login_file"; then
      v backup "user $job_user"
      return
    fi
  done
}

# Reports what the backup job has noted about its runs. Each note is a file with one line; a second line has the kind of a failure.
report_backup_results() {
  for note in good due failed untried compared; do
    if [ ! -f "$BACKUP_JOB/.$note" ]; then continue; fi
    { read -r note_text && { read -r failure_kind || :; }; } <"$BACKUP_JOB/.$note" || continue
    v backup "$note $note_text"
    if [ -n "$failure_kind" ]; then v backup "$note-kind $failure_kind"; fi
  done
}

# Reports the version of the host's layout. Sets `active_folder` to the folder with the member's options and certificates. Layout 1
# has them in the config folder itself, and they are reported as the generations that they will become.
report_layout() {
  if [ -f "$CONFIG/layout" ]; then report_first_line layout "$CONFIG/layout"; fi
  active_folder=$CONFIG/active
  if is_layout1; then
    active_folder=$CONFIG
    each_found report_found
  fi
}

# Reports the note that the host's timer leaves when it has rolled a change back.
report_automatic_rollback() {
  if [ -f "$CONFIG/rolled-back" ]; then report_first_line rolled-back "$CONFIG/rolled-back"; fi
}

# Reports the text of the unit file, or that it is no regular file, such as the link of a masked unit.
report_unit_text() {
  if [ -f "$UNIT_FILE" ]; then
    queue_file file unit-text "$UNIT_FILE"
  elif [ -e "$UNIT_FILE" ]; then
    v odd "$UNIT_FILE"
  fi
}

# encode_certificates FILE: prints the certificates of a PEM file in Base64, without a private key that the file may have, too.
encode_certificates() { sed -n '/-BEGIN CERTIFICATE-/,/-END CERTIFICATE-/p' "$1" | base64 -w 0; }

# Reports the member's certificates and its revocation list. With SOURCES, the files are copies from elsewhere, and may contain keys.
report_active_certificates() {
  for role in ca peer-ca server peer; do
    certificate_file=$active_folder/ssl/$role.pem
    if [ -z "$SOURCES" ]; then
      queue_file file "certificate $role" "$certificate_file"
    elif [ -f "$certificate_file" ]; then
      v certificate "$role $(encode_certificates "$certificate_file")"
    fi
  done
  queue_file file revoked "$active_folder/ssl/crl.der"
}

# Reports the digest and the certificates of each file that is managed elsewhere. SOURCES has `name:path` for each.
report_certificate_sources() {
  for source in $SOURCES; do
    source_file=${source#*:}
    if [ ! -f "$source_file" ]; then continue; fi
    v source "${source%%:*} $(sha256sum <"$source_file" | head -c 64) $(encode_certificates "$source_file")"
  done
}

# Reports the paths of private keys that lie beside the CA certificates of an adopted member. SOURCES has `name:path` for each file.
report_ca_keys() {
  if [ -z "$ADOPTED" ]; then return 0; fi
  for ca_source in $SOURCES; do
    case $ca_source in ca.pem:*|peer-ca.pem:*) ;; *) continue;; esac
    ca_file=${ca_source#*:}
    for key_file in "${ca_file%.*}-key.pem" "${ca_file%.*}.key"; do
      if [ -f "$key_file" ]; then v ca-key "$ca_file $key_file"; fi
    done
  done
}

# Reports what decides whether a rollback can work: the options and the certificate of the generation before the last change, and
# the size of the database, which must fit that generation's quota.
report_rollback_target() {
  previous_folder=$CONFIG/previous
  if [ -L "$CONFIG/fallback" ]; then previous_folder=$CONFIG/fallback; fi
  queue_file file previous-environment "$previous_folder/etcd.conf"
  report_missing_files "$previous_folder/etcd.conf"
  # A member that runs tells the size itself.
  if [ "$active_state" != active ]; then report_database_pages "$DATA/member/snap/db"; fi
  previous_certificate=$previous_folder/ssl/server.pem
  if [ ! -f "$previous_certificate" ]; then return 0; fi
  # Only a copy from elsewhere is closed to other users, and may have a key beside the certificate.
  case $stat_lines in
    *'/ssl/server.pem|regular file|600|'*) v previous-certificate "$(encode_certificates "$previous_certificate" 2>/dev/null)";;
    *) queue_file file previous-certificate "$previous_certificate";;
  esac
}

# Queues what earlier runs have stored: the specs of all members on this host, this member's options and records, and the origin of
# each release.
queue_records() {
  for spec in "${SPEC_FILE%/*}"/*.spec; do
    if [ "$spec" = "$SPEC_FILE" ]; then queue_file file specs "$spec"; else queue_file file other-specs "$spec"; fi
  done
  queue_file file environment "$active_folder/etcd.conf"
  for record in left-out successors pki-record dependents; do queue_file lines "$record" "$CONFIG/$record"; done
  for archive_record in "$INSTALL"/releases/*/.archive; do
    release_folder=${archive_record%/*}
    queue_file lines "release ${release_folder##*/}" "$archive_record"
  done
}

# Queues the file `join`, which has the options for a member's first start. Sets `is_joining` if the file exists.
queue_join_file() {
  is_joining=
  if [ ! -f "$CONFIG/join" ]; then return 0; fi
  queue_file file join "$CONFIG/join"
  is_joining=yes
}

# Reports the options for a member's first start on a host with layout 1, which has them in `etcd.conf`. Sets `is_joining` if so.
report_layout1_join() {
  if [ "$active_folder" != "$CONFIG" ]; then return 0; fi
  join_options=$(found_join) || return 0
  v join "$(printf '%s\n' "$join_options" | base64 -w 0)"
  is_joining=yes
}

# Reports the last trial restore of a backup, which `records/drill.sh` has noted.
report_drill() {
  drill_file=/var/log/etcd-ha/$UNIT.drill
  if [ -f "$drill_file" ] && [ ! -L "$drill_file" ] && [ -r "$drill_file" ] && read -r last_drill <"$drill_file"; then
    v drill "$last_drill"
  fi
}
