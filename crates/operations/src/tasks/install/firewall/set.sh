# shellcheck shell=sh disable=SC2086
# inputs: FROZEN PROGRAM RECORD RULES
# Follows firewall.sh. Makes the RULES the only ones that PROGRAM has for this UNIT, and notes them in RECORD. The rules in FROZEN stay
# where they are, but are added nowhere. It adds before it deletes, reloads nothing, and leaves the rules of others alone.

with_ufw() {
  read_ufw
  missing_in_ufw "$addable" | while read -r rule; do ufw $rule comment "$mark" </dev/null; done
  lacking "$(echo "$added" | sed -n "s/^ufw \(.*\) comment '$mark'\$/\1/p")" "$(ufw_rules "$resolved")" |
    while read -r rule; do ufw delete $rule </dev/null; done
}

# change VERB LINES [--permanent]: one call for each zone.
change() {
  for zone in $(echo "$2" | cut -d ' ' -f 1 | sort -u); do
    echo "$2" | sed -n "s/^$zone /--$1-rich-rule=/p" | tr '\n' '\0' | xargs -0 firewall-cmd ${3:-} --zone="$zone"
  done
}

with_firewalld() {
  read_firewalld
  # Earlier releases put rules into blocking zones, too. Clients may depend on them.
  staying=$(rich_rules "$own_zones $source_zones" "$resolved")
  for scope in '' --permanent; do
    if [ -n "$scope" ]; then present=$permanent; else present=$runtime; fi
    change add "$(missing_in_zones "$present" "$addable")" $scope
    change remove "$(lacking "$(echo "$present" | grep -F " $mark " || :)" "$staying")" $scope
  done
}

addable=$(lacking "$(printf '%s\n' $resolved)" "$(printf '%sany\n' $FROZEN)")
umask 022
"with_$PROGRAM" >/dev/null
find "/etc/$PROGRAM" ! -type l -exec sync ${SYNC_FLAG:+-d} {} +
if [ -z "$RULES" ]; then rm -f "$RECORD"; rmdir "${RECORD%/*}" 2>/dev/null || :; exit; fi
mkdir -p "${RECORD%/*}"
printf '%s\n' "$PROGRAM" $RULES "$notes" >"$RECORD.new"
sync "$RECORD.new"
mv "$RECORD.new" "$RECORD"
