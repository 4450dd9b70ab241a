# shellcheck shell=sh disable=SC2154
# inputs: CLUSTER JOB MEMBER
# provided: FOLLOW NUMBER PART REGION ROLE URL
# Uploads to S3. The script signs the requests itself (AWS Signature Version 4), since many hosts have a curl that cannot, or that
# signs the wrong body. Secrets only pass through variables, built-in commands and pipes.
#
# URL is the folder in the bucket, REGION its region, and PART the size of a part in bytes. If FOLLOW is set, the server may name
# another region. If ROLE is set, the credentials are those of the instance.

# The status of a request that may work the next time.
AGAIN=75

# bytes HEX MASK: prints the bytes, each one XOR the mask.
bytes() {
  hex=$1 escapes=
  while [ -n "$hex" ]; do
    byte=$((0x${hex%"${hex#??}"} ^ $2)) hex=${hex#??}
    escapes=$escapes\\$((byte / 64))$((byte / 8 % 8))$((byte % 8))
  done
  # shellcheck disable=SC2059
  printf "$escapes"
}

# hmac KEY TEXT: HMAC-SHA256 (RFC 2104). The key and the result are hexadecimal.
hmac() {
  block=$1
  if [ ${#block} -gt 128 ]; then block=$(bytes "$block" 0 | sha256); fi
  while [ ${#block} -lt 128 ]; do block=${block}00; done
  { bytes "$block" 92; bytes "$({ bytes "$block" 54; printf %s "$2"; } | sha256)" 0; } | sha256
}

url_encoded() {
  rest=$1
  while [ -n "$rest" ]; do
    char=${rest%"${rest#?}"} rest=${rest#?}
    case $char in [A-Za-z0-9._~-]) printf %s "$char";; *) printf %%%02X "'$char";; esac
  done
}

# element NAME, header NAME, value NAME: a part of the last answer.
element() { printf '%s\n' "$answer" | sed -n "/.*<$1>\([^<]*\)<.*/{s//\1/p;q;}"; }
header() { printf '%s\n' "$answer" | tr -d '\r' | grep -i -m 1 "^$1:" | sed 's/^[^:]*: *//'; }
value() { printf '%s\n' "$answer" | sed -n "/.*\"$1\" *: *\"\([^\"\\\\]*\)\".*/{s//\1/p;q;}"; }

# metadata PATH HEADER OPTION...: asks the metadata service of an EC2 instance.
metadata() {
  service=${AWS_EC2_METADATA_SERVICE_ENDPOINT:-http://169.254.169.254} what=$1 line=$2
  shift 2
  printf 'header = "%s"\n' "$line" |
    curl -q --config - --silent --fail --noproxy '*' --max-time 5 "$@" "${service%/}/latest/$what"
}

# Sets the credentials. Those of a role change every few hours.
log_in() {
  if [ -z "$ROLE" ]; then
    if [ ! -r "$JOB/$NUMBER.s3" ]; then why="its credentials are gone"; return 1; fi
    { read -r access_key; read -r secret_key; read -r token; } <"$JOB/$NUMBER.s3"
    return
  fi
  roles=meta-data/iam/security-credentials/ access_key=''
  if session=$(metadata api/token 'X-aws-ec2-metadata-token-ttl-seconds: 60' --request PUT) &&
    role=$(metadata $roles "X-aws-ec2-metadata-token: $session") &&
    answer=$(metadata "$roles$role" "X-aws-ec2-metadata-token: $session"); then
    access_key=$(value AccessKeyId) secret_key=$(value SecretAccessKey) token=$(value Token)
  fi
  if [ -z "$access_key" ]; then why="the metadata service does not give this host's role"; return 1; fi
}

# signed_headers METHOD NAME QUERY BODY...: prints the options for curl. BODY is a command that prints the body.
signed_headers() {
  place=${URL#*://} time=$(date -u +%Y%m%dT%H%M%SZ) canonical="$1
/${URL#*://*/}$2
$3"
  shift 3
  hash=$("$@" | sha256)
  headers="content-md5:$(bytes "$("$@" | md5sum | head -c 32)" 0 | base64)
content-type:application/octet-stream
host:${place%%/*}
x-amz-content-sha256:$hash
x-amz-date:$time"
  names='content-md5;content-type;host;x-amz-content-sha256;x-amz-date'
  if [ -n "$token" ]; then headers=$(printf '%s\n%s' "$headers" "x-amz-security-token:$token") names="$names;x-amz-security-token"; fi
  scope=${time%T*}/$REGION/s3/aws4_request
  text=$(printf 'AWS4-HMAC-SHA256\n%s\n%s\n' "$time" "$scope"; printf '%s\n%s\n\n%s\n%s' "$canonical" "$headers" "$names" "$hash" | sha256)
  signature=$(printf %s "AWS4$secret_key" | od -An -v -tx1 | tr -d ' \n')
  for step in "${time%T*}" "$REGION" s3 aws4_request "$text"; do signature=$(hmac "$signature" "$step"); done
  printf '%s\n%s\n' "$headers" "authorization:AWS4-HMAC-SHA256 Credential=$access_key/$scope, SignedHeaders=$names, Signature=$signature" |
    sed 's/:/: /; s/.*/header = "&"/'
}

# curl_with_ca ARGUMENT...: runs curl with the target's own CA, if it has one. The CA comes through a pipe, since AppArmor's profile
# for curl allows no file in the job's folder.
curl_with_ca() {
  if [ ! -e "$JOB/$NUMBER.ca.pem" ]; then curl "$@"; return; fi
  # shellcheck disable=SC2002
  { cat "$JOB/$NUMBER.ca.pem" | curl "$@" --cacert /dev/fd/6 6<&0 <&7; } 7<&0
}

# send_once METHOD NAME QUERY BODY...: sets `answer`, and `why` if it fails. If `expected` is set, the body must have so many bytes.
send_once() {
  log_in || return
  options=$(signed_headers "$@") method=$1 address=$URL$2${3:+?$3} result=0
  shift 3
  answer=$(printf '%s\n' "$options" | {
    "$@" | curl_with_ca -q --config /dev/fd/5 --silent --show-error --include --globoff --connect-timeout 30 --speed-time 30 \
      --request "$method" --data-binary @- --write-out '\n%{size_upload} %{http_code}' "$address"
  } 5<&0 2>&1) || result=$?
  if [ "$result" != 0 ]; then
    why=$(printf '%s\n' "$answer" | grep -a -o -m 1 'curl: .*\|curl.* not found') || why="curl ended with status $result"
    # The connection broke. Within an upload, a new connection and a time-out are also worth more than a new beginning.
    case $result:$address in 16:*|18:*|5[256]:*|92:*|7:*uploadId=*|28:*uploadId=*|35:*uploadId=*) return "$AGAIN";; *) return 1;; esac
  fi
  status=${answer##*[!0-9]} code=$(element Code | tr -cd 'A-Za-z0-9' | head -c 60)
  why="it answered with HTTP status $status $code"
  case $status:$code in
    2??:)
      # A pipe hides the failure of the command that reads the file.
      sent=${answer% *} why="the file could not be read to its end"
      [ "${sent##*[!0-9]}" = "${expected:-${sent##*[!0-9]}}" ]
      return;;
    # The end of an upload can fail after the server has sent status 200.
    2??:*|408:*|429:*|500:*|50[234]:*|*:RequestTimeout|*:IncompleteBody|*:BadDigest|*:OperationAborted) return "$AGAIN";;
  esac
  named=$(header x-amz-bucket-region) named=${named:-$(element Region)}
  case $status:$named in *:|*:"$REGION"|*:*[!A-Za-z0-9_-]*) return 1;; 3??:*|400:*) ;; *) return 1;; esac
  why="the bucket is in the region $named"
  if [ -z "$FOLLOW" ]; then return 1; fi
  URL=$(printf '%s\n' "$URL" | sed "s/s3\.$REGION\.amazonaws\./s3.$named.amazonaws./") REGION=$named FOLLOW=
  return "$AGAIN"
}

# request METHOD NAME QUERY BODY...: the same with up to three more attempts. Prints why it fails.
request() {
  for delay in 0 1 2 never; do
    if send_once "$@"; then return 0; elif [ $? != "$AGAIN" ] || [ "$delay" = never ]; then break; fi
    sleep "$delay"
  done
  printf '%s\n' "$why" >&2
  return 1
}

# part PATH NUMBER
part() { dd if="$1" bs="$PART" skip=$(($2 - 1)) count=1 iflag=fullblock 2>/dev/null; }

# put_parts NAME PATH SIZE UPLOAD
put_parts() {
  count=0 parts=
  while [ $((count * PART)) -lt "$3" ]; do
    expected=$(($3 - count * PART)) count=$((count + 1))
    if [ "$expected" -gt "$PART" ]; then expected=$PART; fi
    request PUT "$1" "partNumber=$count&uploadId=$4" part "$2" "$count" || return
    parts="$parts<Part><PartNumber>$count</PartNumber><ETag>$(header etag)</ETag></Part>"
  done
  expected=
  request POST "$1" "uploadId=$4" printf '<CompleteMultipartUpload>%s</CompleteMultipartUpload>' "$parts"
}

# put_s3 NAME PATH
put_s3() {
  size=$(stat -L -c %s "$2") expected='' || return
  if [ "$size" -le "$PART" ]; then expected=$size; request PUT "$1" '' cat "$2"; return; fi
  # An upload has 10,000 parts at most.
  if [ "$size" -gt $((PART * 10000)) ]; then PART=$((size / 10000 + 1)); fi
  upload_in_parts "$1" "$2" "$size"
}

# upload_in_parts NAME PATH SIZE
upload_in_parts() {
  expected=
  request POST "$1" uploads= : || return
  upload=$(url_encoded "$(element UploadId)")
  if [ -z "$upload" ]; then echo "its answer is not one of S3" >&2; return 1; fi
  if put_parts "$1" "$2" "$3" "$upload"; then return; fi
  # Parts cost money. If the credentials can only add, a lifecycle rule of the bucket has to delete them.
  send_once DELETE "$1" "uploadId=$upload" : || :
  return 1
}

# Uploads a small object at once, like a manifest, and then in parts, like a large backup. With KMS, parts need one more right.
# Credentials that can only add leave the object behind.
try_s3() {
  echo "etcd-ha tried whether this member can store backups here." >"$private/trial" || return
  put_s3 "$CLUSTER-$MEMBER.trial" "$private/trial" || return
  trial_status=0
  upload_error=$(upload_in_parts "$CLUSTER-$MEMBER.trial" "$private/trial" "$size" 2>&1) || trial_status=$?
  expected=
  send_once DELETE "$CLUSTER-$MEMBER.trial" '' : || :
  if [ "$trial_status" != 0 ]; then echo "an upload in parts, which with KMS needs kms:Decrypt, failed: $upload_error" >&2; fi
  return "$trial_status"
}
