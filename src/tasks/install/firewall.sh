# shellcheck shell=sh disable=SC2086
# Makes the RULES, `PORT/SOURCE` each, the only ones that PROGRAM has for this UNIT, and notes them in RECORD. It adds before it deletes,
# reloads nothing, and leaves the rules of others alone.
export LC_ALL=C

# A name that does not resolve keeps its last addresses, since a lost host may have lost its name, too.
resolve() {
  case $1 in
    *:*) echo "$1";;
    *[!0-9.]*) getent ahosts "$1" | cut -d ' ' -f 1 | sort -u | grep . || sed -n "s/^name $1 //p" "$RECORD" 2>/dev/null || :;;
    *) echo "${1:-any}";;
  esac
}
# lacking LINES OTHERS: prints the lines that the others lack.
lacking() { printf '%s\n' "$1" | grep . | grep -vxF -e "$2" || :; }

with_ufw() {
  mark="etcd-ha $UNIT" added=$(ufw show added)
  desired=$(for rule in $resolved; do
    if [ "${rule#*/}" = any ]; then echo "allow ${rule%/*}/tcp"; else echo "allow from ${rule#*/} to any port ${rule%/*} proto tcp"; fi
  done)
  # ufw would put our comment and our action on the user's rule for the same port and source.
  lacking "$desired" "$(echo "$added" | sed "s/^ufw [a-z]*\( log[-a-z]*\)*/allow/; s/ comment '.*//")" | while read -r rule; do ufw $rule comment "$mark" </dev/null; done
  lacking "$(echo "$added" | sed -n "s/^ufw \(.*\) comment '$mark'\$/\1/p")" "$desired" | while read -r rule; do ufw delete $rule </dev/null; done
}

# route ARGUMENTS...: prints the interfaces of the routes that `ip route` finds.
route() { ip route "$@" | sed -n 's/.* dev \([^ ]*\).*/\1/p'; }

# Prints the interfaces at which other machines reach a name or an address.
interfaces_of() {
  for address in $(resolve "$1"); do
    # No interface has the address behind NAT, or while a floating address is on another host.
    ip -o address show to "$address" | cut -d ' ' -f 2 | grep . || route get "$address"
  done | while read -r interface; do
    # A host may resolve its own name to its loopback.
    if [ "$interface" = lo ]; then route show default; else echo "$interface"; fi
  done
}

# The zones of the interfaces for the member's ADDRESSES, and those that select their packets by source.
zones() {
  interfaces=$(for name in $ADDRESSES; do interfaces_of "$name"; done 2>/dev/null)
  if [ -z "$interfaces" ]; then interfaces=$(route show default 2>/dev/null); fi
  for interface in $(echo "${interfaces:-none}" | sort -u); do
    echo "$1" | sed -n "s/^\([^ ]*\) interfaces:.* $interface\( .*\)\{0,1\}\$/\1/p" | grep . || sed -n 's/^DefaultZone=//p' /etc/firewalld/firewalld.conf | grep . || echo public
  done
  echo "$1" | sed -n 's/^\([^ ]*\) sources: [^ ].*/\1/p' | grep -vx -e drop -e block -e trusted || :
}

# settings [--permanent]: prints the settings of all zones, each after the name of its zone.
settings() {
  all=$(firewall-cmd "$@" --list-all-zones) || return
  echo "$all" | sed -n '/^[^[:space:]]/{s/ .*//;h;d;}; G; s/^[[:space:]]*\(.*\)\n\(.*\)/\2 \1/p'
}

# change VERB LINES [--permanent]: one call for each zone.
change() {
  for zone in $(echo "$2" | cut -d ' ' -f 1 | sort -u); do
    echo "$2" | sed -n "s/^$zone /--$1-rich-rule=/p" | tr '\n' '\0' | xargs -0 firewall-cmd ${3:-} --zone="$zone"
  done
}

with_firewalld() {
  # A rich rule has no comment, so its priority says whose it is. With a positive one, the user's own refusals come first.
  mark="rule priority=\"$((10000 + $(echo "$UNIT" | cksum | cut -d ' ' -f 1) % 20000))\""
  present=$(settings)
  desired=$(for zone in $(zones "$present" | sort -u); do for rule in $resolved; do
    case ${rule#*/} in (any) family=;; (*:*) family=ipv6;; (*) family=ipv4;; esac
    echo "$zone $mark ${family:+family=\"$family\" source address=\"${rule#*/}\" }port port=\"${rule%/*}\" protocol=\"tcp\" accept"
  done; done)
  for scope in '' --permanent; do
    if [ -n "$scope" ]; then present=$(settings $scope); fi
    change add "$(lacking "$desired" "$present")" $scope
    change remove "$(lacking "$(echo "$present" | grep -F " $mark " || :)" "$desired")" $scope
  done
}

resolved='' notes="on $ADDRESSES"
for rule in $RULES; do
  sources=$(resolve "${rule#*/}")
  if [ "$sources" != "${rule#*/}" ] && [ "$sources" != any ]; then notes=$(echo "$notes"; echo name "${rule#*/}" $sources); fi
  for source in $sources; do resolved="$resolved ${rule%/*}/$source"; done
done
umask 022
"with_$PROGRAM" >/dev/null
find "/etc/$PROGRAM" ! -type l -exec sync {} +
if [ -z "$RULES" ]; then rm -f "$RECORD"; rmdir "${RECORD%/*}" 2>/dev/null || :; exit; fi
mkdir -p "${RECORD%/*}"
printf '%s\n' "$PROGRAM" $RULES "$notes" >"$RECORD.new"
sync "$RECORD.new"
mv "$RECORD.new" "$RECORD"
