# shellcheck shell=sh disable=SC2154,SC2034
# inputs: FOLDER JOB
# provided: DESTINATION NUMBER PORT
# Copies backups to the targets. `target_N ACTION ARGUMENT...` calls `ACTION_s3` or `ACTION_ssh` with the settings of that target.

receiver() {
  ssh -F /dev/null -T -i "$JOB/$NUMBER.key" -p "$PORT" -o BatchMode=yes -o IdentitiesOnly=yes -o StrictHostKeyChecking=yes \
    -o HostKeyAlias=target -o UserKnownHostsFile="$JOB/$NUMBER.known_hosts" -o ConnectTimeout=15 -o ServerAliveInterval=5 \
    -- "$DESTINATION" "$(cat "$JOB/$NUMBER.receive.sh")"
}

# put_ssh NAME PATH
put_ssh() { { echo "$1 $(digest "$2")"; cat "$2"; } | receiver; }

# The receiver writes a file into its folder before it checks the digest. With a wrong one, nothing stays.
try_ssh() {
  answer=$(printf 'trial 0\ntrial\n' | receiver 2>&1) || :
  case $answer in *'trial arrived incomplete'*) ;; *) printf '%s\n' "${answer:-it does not run receive.sh}" >&2; return 1;; esac
}

# at_target NUMBER ACTION ARGUMENT...: names the target if it fails.
at_target() {
  which=$1; shift
  if said=$("target_$which" "$@" 2>&1); then return; fi
  complain "cannot copy to $("name_$which"): $(printf '%s\n' "$said" | tr -d '\r' | tail -n 1)" target
  return 1
}

# send NUMBER FILE
# shellcheck disable=SC2094
send() {
  {
    if ! is_open 3 "$2"; then complain "another user changed $FOLDER/$2" folder; return 1; fi
    at_target "$1" put "$2" /proc/self/fd/3
  } 3<"$2"
}

# deliver NUMBER: copies all backups that the target lacks, each manifest last. The target has a minute to restart.
deliver() {
  for row in $(list_rows); do
    file=${row%%,*} tags=${row##*,}
    if [ ! -e ".$file.to-$1" ] || has_tag damaged; then continue; fi
    for pause in 1 2 4 8 15 15 15 never; do
      if errors=$({ send "$1" "$file" && send "$1" "${file%.db*}.json"; } 2>&1); then break; fi
      if [ "$pause" = never ]; then printf '%s\n' "$errors" >&2; return 1; fi
      sleep "$pause"
    done
    rm ".$file.to-$1"
  done
}
