# shellcheck shell=sh disable=SC2086
# inputs: ADDRESSES RECORD RULES UNIT
# What the scripts in firewall/ share. RULES are `PORT/SOURCE` each, for the member with this UNIT, these ADDRESSES and this RECORD.
export LC_ALL=C

# A name that does not resolve keeps its last addresses, since a lost host may have lost its name, too.
resolve() {
  case $1 in
    *.*/32|*/128) echo "${1%/*}";;
    *:*|*/*) echo "$1";;
    *[!0-9.]*) getent ahosts "$1" | cut -d ' ' -f 1 | sort -u | grep . || sed -n "s/^name $1 //p" "$RECORD" 2>/dev/null || :;;
    *) echo "${1:-any}";;
  esac
}
# lacking LINES OTHERS: prints the lines that the others lack.
lacking() { printf '%s\n' "$1" | grep . | sort -u | grep -vxF -e "$2" || :; }

read_ufw() { mark="etcd-ha $UNIT" added=$(ufw show added); }

# ufw_rules RULES: prints resolved rules as ufw does.
ufw_rules() {
  for rule in $1; do
    if [ "${rule#*/}" = any ]; then echo "allow ${rule%%/*}/tcp"; else echo "allow from ${rule#*/} to any port ${rule%%/*} proto tcp"; fi
  done
}

# missing_in_ufw RULES: the user's rule for the same port and source counts, since ufw would give it our comment and our action.
missing_in_ufw() {
  lacking "$(ufw_rules "$1")" "$(echo "$added" | sed "s/^ufw [a-z]*\( log[-a-z]*\)*/allow/; s/ comment '.*//")"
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

# zones SETTINGS: prints the zones of the interfaces for the member's ADDRESSES.
zones() {
  interfaces=$(for name in $ADDRESSES; do interfaces_of "$name"; done 2>/dev/null)
  if [ -z "$interfaces" ]; then interfaces=$(route show default 2>/dev/null); fi
  for interface in $(echo "${interfaces:-none}" | sort -u); do
    echo "$1" | sed -n "s/^\([^ ]*\) interfaces:.* $interface\( .*\)\{0,1\}\$/\1/p" | grep . || sed -n 's/^DefaultZone=//p' /etc/firewalld/firewalld.conf | grep . || echo public
  done
}

# settings OPTION...: prints the settings that firewall-cmd lists, each after the name of its zone or policy.
settings() {
  all=$(firewall-cmd "$@") || return
  echo "$all" | sed -n '/^[^[:space:]]/{s/ .*//;h;d;}; G; s/^[[:space:]]*\(.*\)\n\(.*\)/\2 \1/p'
}

# is_blocking ZONE: whether the user has told it to refuse what no rule admits.
is_blocking() { echo "$both" | grep -qE "^$1 target: .*(DROP|REJECT)"; }
# is_closed ZONE: whether it also has no rule of the user that admits anything.
is_closed() {
  is_blocking "$1" && ! echo "$both" | grep -vE ' rule priority="[12][0-9]{4}" ' | grep -qE "^$1 ((services|ports): [^ ]|rule .* accept)"
}

# An interface can have one zone now, and another one after a reboot. So the zones of both configurations get the rules.
read_firewalld() {
  # A rich rule has no comment, so its priority says whose it is. With a positive one, the user's own refusals come first.
  mark="rule priority=\"$((10000 + $(echo "$UNIT" | cksum | cut -d ' ' -f 1) % 20000))\""
  runtime=$(settings --list-all-zones)
  permanent=$(settings --permanent --list-all-zones)
  both=$(printf '%s\n' "$runtime" "$permanent" | sort -u)
  own_zones=$({ zones "$runtime"; zones "$permanent"; } | sort -u)
  source_zones=$(echo "$both" | sed -n 's/^\([^ ]*\) sources: [^ ].*/\1/p' | sort -u)
  zones_for_all=$own_zones zones_for_some=$own_zones
  for zone in $source_zones; do
    case $zone in drop|block|trusted) continue;; esac
    is_blocking "$zone" || zones_for_all="$zones_for_all $zone"
    is_closed "$zone" || zones_for_some="$zones_for_some $zone"
  done
}

# rich_rules ZONES RULES: prints resolved rules as `settings` does.
rich_rules() {
  for zone in $1; do for rule in $2; do
    case ${rule#*/} in any) family=;; *:*) family=ipv6;; *) family=ipv4;; esac
    echo "$zone $mark ${family:+family=\"$family\" source address=\"${rule#*/}\" }port port=\"${rule%%/*}\" protocol=\"tcp\" accept"
  done; done
}

# missing_in_zones SETTINGS RULES: prints the rich rules that one configuration lacks, in the zones that it has.
missing_in_zones() {
  lacking "$(for one in $2; do
    if [ "${one#*/}" = any ]; then targets=$zones_for_all; else targets=$zones_for_some; fi
    rich_rules "$targets" "$one"
  done)" "$1" | while read -r zone rule; do
    if echo "$1" | grep -q "^$zone "; then echo "$zone $rule"; fi
  done
}

resolved='' notes="on $ADDRESSES"
for rule in $RULES; do
  sources=$(resolve "${rule#*/}")
  if [ "$sources" != "${rule#*/}" ] && [ "$sources" != any ] && [ "${rule%/*}" = "${rule%%/*}" ]; then notes=$(echo "$notes"; echo name "${rule#*/}" $sources); fi
  for source in $sources; do resolved="$resolved ${rule%%/*}/$source"; done
done
