# shellcheck shell=sh disable=SC2164,SC2154,SC2317
# Takes a backup if it is this member's turn, and copies it to the targets. A timer runs this on all members at the same time.
# `send_N FILE` copies a file to the target with this number.
set -eu
umask 077
export LC_ALL=C

# note NAME TEXT: for `etcd-ha status`.
note() { printf '%s\n' "$2" >"$JOB/.new"; mv "$JOB/.new" "$JOB/.$1"; }

# Notes when the second backup from now is due. systemd before 242 cannot tell.
note_due() {
  due=$(systemd-analyze calendar --iterations=2 "$SCHEDULE" 2>/dev/null | sed -n 's/.*: [A-Za-z]* \(.* UTC\)$/\1/p' | tail -n 1)
  if [ -n "$due" ]; then note due "$(date -d "$due" +%s)"; fi
}

ctl() { NO_PROXY='*' "$ACTIVE/bin/etcdctl" --endpoints "$ENDPOINT" --cacert "$ACTIVE/ssl/ca.pem" --cert "$CERT" --key "$KEY" "$@"; }

digest() { set -- "$(sha256sum <"$1")"; echo "${1%% *}"; }

# Prints a line for each voter that has a leader, in the order of their turns: followers first, by their IDs.
candidates() {
  while read -r field _ value; do
    case $field in
      '"MemberID"') id=$value;;
      '"Leader"') leader=$value;;
      '"IsLearner"') if [ "$value" = false ] && [ "$leader" != 0 ]; then
          if [ "$id" = "$leader" ]; then echo "leader $id"; else echo "follower $id"; fi
        fi;;
    esac
  done | sort
}

take() {
  if [ -e "$FENCE" ]; then return; fi
  own=$(ctl endpoint status -w fields)
  first=$({ echo "$own"; ctl endpoint status --cluster -w fields 2>/dev/null; } | candidates | head -n 1)
  if [ -z "$first" ]; then echo "the cluster has no leader" >&2; exit 1; fi
  if [ "$first" != "$(echo "$own" | candidates)" ]; then return; fi
  # The folder may be on the disk that etcd needs.
  needed=$(($(stat -c %s "$DATABASE") / 512 + 262144))
  if [ "$(df --output=avail -k . | tail -n 1)" -lt "$needed" ]; then echo "$FOLDER needs $((needed / 1024)) MiB of space" >&2; exit 1; fi
  # After a linearizable read, the member has all acknowledged writes.
  ctl get health >/dev/null
  ctl snapshot save "$new" >/dev/null
  if [ "$(head -c -32 "$new" | sha256sum)" != "$(tail -c 32 "$new" | od -An -v -tx1 | tr -d ' \n')  -" ]; then
    echo "the snapshot has a wrong checksum" >&2; exit 1
  fi
  name=$CLUSTER-$(date -u -d "@$now" +%Y%m%dT%H%M%SZ)-$MEMBER
  file=$name.db
  if [ -e "$JOB/recipients" ]; then age -R "$JOB/recipients" -o "$new.age" "$new"; mv "$new.age" "$new"; file=$file.age; fi
  cat >"$new.json" <<END
{
  "file": "$file",
  "cluster": "$CLUSTER",
  "cluster_id": "$(sed -n 's/^HA_CLUSTER_ID=//p' "$ACTIVE/etcd.conf")",
  "ca": "$(digest "$ACTIVE/ssl/ca.pem")",
  "member": "$MEMBER",
  "taken": "$(date -u -d "@$now" +%Y-%m-%dT%H:%M:%SZ)",
  "size": $(stat -c %s "$new"),
  "sha256": "$(digest "$new")"
}
END
  for target in $TARGETS; do : >".$file.to-$target"; done
  sync "$new" "$new.json"
  mv "$new" "$file"
  mv "$new.json" "$name.json"
  sync .
}

# This member's backups, the newest first.
backups() { for file in "$CLUSTER"-????????T??????Z-"$MEMBER".db*; do if [ -e "$file" ]; then echo "$file"; fi; done | sort -r; }

# to_s3 NUMBER URL FILE. The credentials are in a file of options.
to_s3() {
  md5=$(md5sum <"$3" | head -c 32 | tr a-f A-F | basenc --base16 -d | base64)
  status=$(curl -q --config "$JOB/$1.curl" --silent --show-error --fail --connect-timeout 30 --speed-time 30 --output /dev/null \
    --write-out '%{http_code}' --header "x-amz-content-sha256: $(digest "$3")" --header "content-md5: $md5" --upload-file "$3" "$2$3") || return
  if [ "$status" != 200 ]; then echo "$2 answered with HTTP status $status" >&2; return 1; fi
}

# to_ssh NUMBER DESTINATION PORT FILE
to_ssh() {
  { echo "$4 $(digest "$4")"; cat "$4"; } | ssh -F /dev/null -T -i "$JOB/$1.key" -p "$3" -o BatchMode=yes -o IdentitiesOnly=yes \
    -o StrictHostKeyChecking=yes -o HostKeyAlias=target -o UserKnownHostsFile="$JOB/$1.known_hosts" -o ConnectTimeout=15 \
    -o ServerAliveInterval=5 -- "$2" "$(cat "$JOB/$1.receive.sh")"
}

# deliver NUMBER: copies all backups that the target lacks, each manifest last. The target has a minute to restart.
deliver() {
  for file in $(backups); do
    manifest=${file%.db*}.json
    if [ ! -e ".$file.to-$1" ] || [ ! -e "$manifest" ]; then continue; fi
    for pause in 1 2 4 8 15 15 15 never; do
      if "send_$1" "$file" && "send_$1" "$manifest"; then break; fi
      if [ "$pause" = never ]; then return 1; fi
      sleep "$pause"
    done
    rm ".$file.to-$1"
  done
}

work() {
  enter "$FOLDER" 700
  if ! only_ours .; then echo "other users than root can write to $FOLDER" >&2; exit 1; fi
  new=.incoming-$CLUSTER-$MEMBER.db before=$(backups) now=$(date +%s)
  rm -f "$new"*
  # Earlier backups have to reach the targets all the more if the member is down.
  set +e; (set -e; take); failed=$?; set -e
  rm -f "$new"*
  for target in $TARGETS; do deliver "$target" || failed=1; done
  if [ "$failed" = 0 ] && [ "$(backups)" != "$before" ]; then note good "$now"; note_due; fi
  for file in $(backups | tail -n "+$((KEEP + 1))"); do rm -f "$file" "${file%.db*}.json" ".$file".to-*; done
  return "$failed"
}

if [ "${1:-}" = installed ]; then note_due; exit; fi
set +e
messages=$(set -e; work 2>&1)
code=$?
printf '%s\n' "$messages"
if [ "$code" = 0 ]; then rm -f "$JOB/.failed"; else note failed "$(date +%s) $(printf '%s' "$messages" | tail -n 1 | head -c 300)"; fi
exit "$code"
