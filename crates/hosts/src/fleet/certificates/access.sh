# shellcheck shell=sh
# inputs: CONFIG FOUND_CA FOUND_CERTIFICATE FOUND_KEY JOB LAYOUT1_MARK WITHHELD
# Prints the member's CA, a certificate that it accepts from a client, and its key, each as one line of base64.
# If sudo logs the output, all keys are left out, and a fourth line has WITHHELD. The CA alone may be enough for the controller.
is_logged=
if output_logged; then is_logged=yes; fi
encode() {
  # The dots keep a search for leaked keys from finding this script in a log of the input.
  if [ -n "$is_logged" ]; then sed '/-BEGIN .*PRIVATE.KEY-/,/-END .*PRIVATE.KEY-/d' | base64 -w 0; else base64 -w 0; fi
  echo
}
encode_key() { if [ -n "$is_logged" ]; then printf '\n%s\n' "$WITHHELD"; else encode; fi; }
ssl=$CONFIG/active/ssl
if [ ! -d "$ssl" ] && [ -n "$FOUND_CA" ]; then
  # The member is new, or not taken over. Its files may be links of the tool that set it up.
  for file in "$FOUND_CA" "$FOUND_CERTIFICATE"; do read_file "$file" | encode; done
  read_file "$FOUND_KEY" | encode_key
  exit
fi
if [ ! -d "$ssl" ]; then
  ssl=$CONFIG/ssl
  # Other tools keep certificates there, too.
  if [ "$(head -n 1 "$CONFIG/etcd.conf")" != "$LAYOUT1_MARK" ]; then echo "$CONFIG has no member of etcd-ha" >&2; exit 1; fi
fi
# The backup job's is a user of etcd. Unlike a server certificate, that of a peer is always valid for a client.
own=$ssl/peer
if [ -f "$ssl/peer-ca.pem" ]; then own=$ssl/server; fi
if [ -f "$JOB/client.pem" ]; then own=$JOB/client; fi
for file in "$ssl/ca.pem" "$own.pem" "$own-key.pem"; do
  if [ -L "$file" ]; then echo "$file is a link" >&2; exit 1; fi
done
encode <"$ssl/ca.pem"
encode <"$own.pem"
encode_key <"$own-key.pem"
