# shellcheck shell=sh disable=SC2154
# inputs: ACTIVE CLUSTER JOB MEMBER METRICS PKI_RECORD REWOUND_LOG TARGETS
# Writes the file METRICS for the textfile collector of node_exporter. The target 0 is the member's own folder.

name_0() { printf member; }

# The note with `TIME SIZE DUE` of a target. Numbers of targets change with the inventory.
note_of() { echo "at-$("name_$1" | sha256)"; }

# When the second round from now is due. With an old systemd, twice the time until the first one and an hour stand in for that.
deadline() {
  if second_round | grep .; then return; fi
  first=$(due_time)
  if [ -n "$first" ]; then echo $((2 * first - $(date +%s) + 3600)); fi
}

# For a new schedule.
reset_deadlines() {
  for record in "$JOB"/.at-*; do
    if [ -f "$record" ] && read -r time size _ <"$record"; then note "${record##*/.}" "$time $size $(deadline)"; fi
  done
}

# note_arrival TARGET: the backup of this round is there, if there is one.
note_arrival() {
  if [ -e "$private/taken" ]; then note "$(note_of "$1")" "$(cat "$private/taken") $(cat "$private/size") $(deadline)"; fi
}

# expiries FILE: the end of each certificate in seconds, the earliest first. It is the second UTCTime or GeneralizedTime in DER.
expiries() {
  sed -n '/^-----BEGIN CERTIFICATE/,/^-----END/p' "$1" | tr -d '\r\n' | tr -s - '\n' | grep '^MI' | while read -r certificate; do
    echo "$certificate" | base64 -d | grep -aoE "$(printf '\027\015[0-9]{12}Z|\030\017[0-9]{14}Z')" | sed -n 2p | tr -cd '0-9\n' |
      sed -E 's/^.{12}$/20&/; s/(....)(..)(..)(..)(..)(..)/\1-\2-\3 \4:\5:\6/' | while read -r end; do date -u -d "$end" +%s; done
  done | sort -n
}

# sample NAME VALUE [LABEL TEXT]: prints nothing without a value. Prometheus often gives the hosts a label `cluster` of its own.
sample() {
  if [ -z "$2" ]; then return; fi
  label=
  if [ $# = 4 ]; then label=$(printf %s "$4" | tr '\n' ' ' | sed 's/[\\"]/\\&/g') label=",$3=\"$label\""; fi
  printf 'etcd_ha_%s{etcd_cluster="%s",member="%s"%s} %s\n' "$1" "$CLUSTER" "$MEMBER" "$label" "$2"
}

# Prints 0 if the member's log covers less than the time between two rounds, and otherwise 1.
log_reaches_backup() {
  if [ -z "${REWOUND_LOG:-}" ]; then return; fi
  set -- "$REWOUND_LOG"/*.wal
  case ${1##*/} in 0000000000000000-*) echo 1; return;; esac
  if first=$(due_time | grep .) && second=$(second_round | grep .) && oldest=$(stat -c %Y "$1" 2>/dev/null); then
    echo $(($(date +%s) - oldest >= second - first))
  fi
}

# Prints each client with the end of its last certificate, unless that one is revoked. The list has each serial number as bytes.
client_expiries() {
  if [ ! -s "$PKI_RECORD" ]; then return; fi
  revoked_bytes=
  if [ -f "$ACTIVE/ssl/crl.der" ]; then revoked_bytes=$(od -An -v -tx1 <"$ACTIVE/ssl/crl.der" | tr -d ' \n' | tr a-f A-F); fi
  record_lines=$(read_file "$PKI_RECORD") || return
  printf '%s\n' "$record_lines" | sed -n 's/^expires //p' | grep -x '[0-9A-F]* [0-9]*' | while read -r serial end; do
    case $revoked_bytes in *"$serial"*) continue;; esac
    printf '%s\n' "$record_lines" | sed -n "s/^issued \(.*\) $serial\$/\1 $end/p"
  done | sort -k 1,1 -k 2,2nr | sort -s -u -k 1,1
}

samples() {
  client_expiries | while read -r client end; do sample client_certificate_expiry_timestamp_seconds "$end" client "$client"; done
  sample rewind_log_reaches_backup "$(log_reaches_backup)"
  next=$(deadline)
  sample backup_job_last_run_timestamp_seconds "$(date +%s)"
  sample backup_job_due_timestamp_seconds "$next"
  sample backup_job_failed "$(if [ -e "$JOB/.failed" ]; then echo 1; else echo 0; fi)"
  for target in 0 $TARGETS; do
    record=$(note_of "$target")
    if [ ! -s "$JOB/.$record" ]; then note "$record" "0 0 $next"; fi
    read -r time size due <"$JOB/.$record"
    sample backup_due_timestamp_seconds "$due" target "$("name_$target")"
    if [ "$time" = 0 ]; then continue; fi
    sample backup_last_success_timestamp_seconds "$time" target "$("name_$target")"
    sample backup_size_bytes "$size" target "$("name_$target")"
  done
  for file in "$ACTIVE"/ssl/*.pem "$JOB/client.pem"; do
    # A chain works until its first certificate expires, and a list of CAs until its last one does.
    case $file in *-key.pem) continue;; *ca.pem) pick='tail';; *) pick='head';; esac
    if [ -f "$file" ]; then
      sample certificate_expiry_timestamp_seconds "$(expiries "$file" | "$pick" -n 1)" certificate "$(basename "$file" .pem)"
    fi
  done
}

list_metrics() {
  printf '%s\n' \
    'backup_job_last_run_timestamp_seconds When the backup job last ran.' \
    'backup_job_due_timestamp_seconds When the second run after that one is due.' \
    'backup_job_failed Whether the last run failed.' \
    'backup_last_success_timestamp_seconds When the member took its last backup that reached the target.' \
    'backup_size_bytes The size of that backup.' \
    'backup_due_timestamp_seconds When the second backup after that one is due.' \
    'rewind_log_reaches_backup Whether the write-ahead log covers the time between two backups.' \
    'certificate_expiry_timestamp_seconds When the certificate expires.' \
    'client_certificate_expiry_timestamp_seconds When the last certificate of the client expires.'
}

metrics() {
  all=$(samples | sort -u)
  list_metrics | while read -r metric help; do
    printf '# HELP etcd_ha_%s %s\n# TYPE etcd_ha_%s gauge\n' "$metric" "$help" "$metric"
    printf '%s\n' "$all" | grep -a "^etcd_ha_${metric}[{]" || :
  done
}

# The folder may belong to the exporter's user, so the file is written elsewhere and only moved there.
report() (
  if [ -z "$METRICS" ]; then exit; fi
  trap 'rm -f "$JOB/.metrics-$$"' EXIT
  umask 022
  if ! said=$({ metrics >"$JOB/.metrics-$$" && enter "${METRICS%/*}" 755 &&
    mv -T "$JOB/.metrics-$$" ".${METRICS##*/}.new" && mv -T ".${METRICS##*/}.new" "${METRICS##*/}"; } 2>&1); then
    fail "cannot write metrics to ${METRICS%/*}: $(printf '%s\n' "$said" | head -n 1)" metrics
  fi
)
