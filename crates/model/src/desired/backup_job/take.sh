# shellcheck shell=sh disable=SC2154
# inputs: ACTIVE CLUSTER COMPRESS HISTORY IS_DEFAULT JOB MEMBER PKI_RECORD TARGETS
# Takes a snapshot, and stores it with its manifest in the working folder. The controller does the same in `take/encode.rs`.

# Fails before a plain snapshot is written that could not be encrypted.
require_age() {
  if [ -e "$JOB/recipients" ] && ! command -v age >/dev/null; then fail "encrypted backups need \`age\`" program; fi
}

# Saves a snapshot as `$private/db`. It is at `revision` or a little later, and has about `keys` keys.
snapshot() {
  for attempt in 1 2 3 none; do
    if [ "$attempt" = none ]; then fail "most keys were deleted during the snapshot"; fi
    counted=$(count_keys)
    revision=$(printf '%s\n' "$counted" | field Revision) keys=$(printf '%s\n' "$counted" | field Count)
    ctl --command-timeout 2h snapshot save "$private/db" >/dev/null
    counted=$(count_keys)
    # Otherwise an empty snapshot could pass for the last one before the loss.
    if [ $(($(printf '%s\n' "$counted" | field Count | tr -cd 0-9) * 2)) -ge "$keys" ]; then break; fi
  done
  if [ "$(head -c -32 "$private/db" | sha256sum)" != "$(tail -c 32 "$private/db" | od -An -v -tx1 | tr -d ' \n')  -" ]; then
    fail "the snapshot has a wrong checksum"
  fi
  suffix=db manifest_format=1 plain_size_field=
  if [ "$COMPRESS" = true ]; then compress_snapshot; fi
  if [ -e "$JOB/recipients" ]; then
    age -R "$JOB/recipients" -o "$private/age" "$private/db" || fail "age cannot encrypt the snapshot" program
    mv "$private/age" "$private/db"
    suffix=$suffix.age
  fi
}

# Replaces `$private/db` with its gzip file, and sets what the backup's name and manifest need for that.
compress_snapshot() {
  suffix=db.gz manifest_format=2 plain_size_field="
  \"plain_size\": $(stat -c %s "$private/db"),"
  gzip_error=$(gzip -1 <"$private/db" 2>&1 >"$private/gz") || fail "gzip cannot compress the snapshot: ${gzip_error##*: }"
  mv "$private/gz" "$private/db"
}

# Sets `revocations`, `record` and `record_key` for the manifest. The record names the clients, so it is encrypted if the backup is.
read_certificates() {
  revocations='' record='' record_key=pki_record
  if [ -f "$ACTIVE/ssl/crl.der" ]; then
    revocations=$(base64 -w 0 <"$ACTIVE/ssl/crl.der") || fail "cannot read the revocation list"
  fi
  if [ ! -s "$PKI_RECORD" ]; then return 0; fi
  read_file "$PKI_RECORD" >"$private/record" || fail "cannot copy $PKI_RECORD"
  if [ -e "$JOB/recipients" ]; then
    age -R "$JOB/recipients" -o "$private/record.age" "$private/record" || fail "age cannot encrypt $PKI_RECORD" program
    mv "$private/record.age" "$private/record"
    record_key=encrypted_pki_record
  fi
  record=$(base64 -w 0 <"$private/record")
}

# Sets `history` and `history_key` for the manifest. A backup without the history is better than none.
read_history() {
  history='' history_key=history
  if [ -e "$JOB/recipients" ]; then history_key=encrypted_history; fi
  if [ ! -s "$HISTORY" ]; then return 0; fi
  if pack_history; then history=$(base64 -w 0 <"$private/history"); else echo "the backup lacks the history in $HISTORY" >&2; fi
}

pack_history() {
  read_file "$HISTORY" >"$private/log" || return 1
  # Earlier releases did not limit the size of the log.
  tail -c 3670016 "$private/log" | gzip >"$private/history" || return 1
  if [ ! -e "$JOB/recipients" ]; then return 0; fi
  age -R "$JOB/recipients" -o "$private/history.age" "$private/history" && mv "$private/history.age" "$private/history"
}

take() {
  compare
  require_age
  plan_space
  # shellcheck disable=SC2086
  delete_to_make_room $surplus
  now=$(time_of_members) begun_here=$(date +%s)
  name=$CLUSTER-$(date -u -d "@$now" +%Y%m%dT%H%M%SZ)-$MEMBER
  # Never replace a backup of the same second.
  if [ -e "$name.json" ]; then sleep 1; take; return; fi
  snapshot
  if ! is_as_surveyed; then echo "a restore or an upgrade has changed the member, so this round stores no backup" >&2; return 0; fi
  read_certificates
  read_history
  file=$name.$suffix
  printf '%s\n' "{
  \"format\": $manifest_format,$plain_size_field
  \"file\": \"$file\",
  \"cluster\": \"$CLUSTER\",
  \"cluster_id\": \"$cluster_id\",
  \"ca\": \"$(if [ -f "$ACTIVE/ssl/ca.pem" ]; then digest "$ACTIVE/ssl/ca.pem"; else sha256 </dev/null; fi)\",
  \"revoked\": \"$revocations\",
  \"$record_key\": \"$record\",
  \"$history_key\": \"$history\",
  \"member\": \"$MEMBER\",
  \"taken\": \"$(date -u -d "@$now" +%Y-%m-%dT%H:%M:%SZ)\",
  \"finished\": \"$(date -u -d "@$((now + $(date +%s) - begun_here))" +%Y-%m-%dT%H:%M:%SZ)\",
  \"is_extra\": $is_extra,
  \"revision\": $revision,
  \"keys\": $keys,
  \"applied\": $(echo "$own" | field RaftAppliedIndex | grep -x '[0-9][0-9]*' || echo null),
  \"cluster_version\": \"$(echo "$own" | field Version | tr -cd 0-9.)\",
  \"size\": $(stat -c %s "$private/db"),
  \"sha256\": \"$(digest "$private/db")\"
}" >"$private/json"
  for target in $TARGETS; do mark "$file" "to-$target"; done
  if [ "$IS_DEFAULT" = true ]; then mark "$file" by-default-job; fi
  if [ "$same" = 0 ] && [ "$endpoints" != "${endpoints#* }" ]; then mark "$file" uncompared; fi
  stat -c %s "$private/db" >"$private/size"
  sync "$private/db" "$private/json"
  mv -T "$private/db" "$file"
  mv -T "$private/json" "$name.json"
  sync .
  note newest "$file"
  echo "$begun_here" >"$private/taken"
}
