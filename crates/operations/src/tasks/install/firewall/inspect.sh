# shellcheck shell=sh disable=SC2086
# inputs: ADDRESSES PROGRAM
# Follows firewall.sh. Prints the rules of PROGRAM, and those of the RULES that it lacks now or would lack after a reboot.

if [ "$PROGRAM" = ufw ]; then
  read_ufw
  # ufw's files say that it is on, also after its rules were unloaded.
  if ufw status | grep -qx 'Status: inactive'; then echo "off now"; fi
  for name in $ADDRESSES; do
    interfaces_of "$name" 2>/dev/null | sed 's/^/interface /'
    resolve "$name" | sed 's/^/address /'
  done
  # These lines have the ports of application profiles, too.
  sed -n 's/^### tuple ###/tuple/p' /etc/ufw/user*.rules
  sed -n 's/^-A ufw6*-[a-z]*-input /raw /p' /etc/ufw/before*.rules /etc/ufw/after*.rules
  sed -n 's/^DEFAULT_INPUT_POLICY=/default /p' /etc/default/ufw
  for wanted in $resolved; do
    if [ -n "$(missing_in_ufw "$wanted")" ]; then echo "missing ${wanted%any}"; fi
  done
else
  read_firewalld
  printf 'interface-zone %s\n' $own_zones
  printf 'source-zone %s\n' $source_zones
  for zone in $own_zones $source_zones; do
    if is_blocking "$zone"; then echo "blocking-zone $zone"; fi
    if is_closed "$zone"; then echo "closed-zone $zone"; fi
  done
  for zone in $(lacking "$own_zones" "$(zones "$runtime")"); do
    if echo "$runtime" | grep -q "^$zone interfaces: [^ ]"; then echo "shared-boot-zone $zone"; fi
  done
  echo "$both" | sed 's/^/zone /'
  # Only the permanent configuration can create a policy.
  if ls /etc/firewalld/policies/*.xml >/dev/null 2>&1; then
    { settings --list-all-policies; settings --permanent --list-all-policies; } | sed 's/^/policy /'
  fi
  grep -sHoE '<(port|include) [^>]*' /usr/lib/firewalld/services/*.xml /etc/firewalld/services/*.xml |
    sed "s|^[^:]*/\([^/:]*\)\.xml:<|service \1 |; s|/\$||; s|'|\"|g"
  for wanted in $resolved; do
    if [ -n "$(missing_in_zones "$runtime" "$wanted"; missing_in_zones "$permanent" "$wanted")" ]; then echo "missing ${wanted%any}"; fi
  done
fi
case $(systemctl is-enabled "$PROGRAM.service" 2>/dev/null) in disabled|masked) echo "off after-boot";; esac
echo "mark $mark"
