# shellcheck shell=sh disable=SC3013
# inputs: CONNECTION_MARK FIREWALL FORMER_ROUTES PORT_FILTER ROUTES
# Facts about the firewall, the member's ports, and the routes to the other members.

# Reports whether firewalld or ufw is active. Their files tell that without a process.
report_firewall_program() {
  if [ -L /run/systemd/units/invocation:firewalld.service ]; then
    v firewall 'runs firewalld'
  elif [ -r /etc/ufw/ufw.conf ] && has_program ufw; then
    while read -r ufw_setting; do
      if [ "$ufw_setting" = ENABLED=yes ]; then v firewall 'runs ufw'; fi
    done </etc/ufw/ufw.conf
  fi
}

# report_new_addresses NAME KNOWN_ADDRESSES: reports the firewall as changed if a host name now resolves to a further address.
report_new_addresses() {
  getent ahosts "$1" | while read -r resolved_address _; do
    case " $2 " in *" $resolved_address "*) continue;; esac
    v firewall changed
  done
}

# Reports the rules that etcd-ha has recorded in the file FIREWALL, and whether the DNS or the firewall's files have changed since.
report_firewall_record() {
  if [ ! -r "$FIREWALL" ]; then return 0; fi
  while read -r rule_kind rule_subject rule_details; do
    if [ "$rule_kind" = name ]; then
      report_new_addresses "$rule_subject" "$rule_details"
    else
      v firewall "$rule_kind${rule_subject:+ $rule_subject $rule_details}"
    fi
  done <"$FIREWALL"
  for rules_file in /etc/firewalld/firewalld.conf /etc/firewalld/zones /etc/firewalld/zones/*.xml /etc/ufw/user*.rules; do
    if [ "$rules_file" -nt "$FIREWALL" ]; then v firewall changed; fi
  done
}

# Reports the sockets that listen on the member's ports. Without `ss`, it reads the kernel's tables, which takes longer.
report_listeners() {
  has_ss=yes
  if ! sockets=$(exec 2>/dev/null; exec ss -Hltn "$PORT_FILTER"); then
    has_ss=
    sockets=$(listeners)
  fi
  # A member that has started since its unit was read would look like another program on its ports.
  if [ "$pid" = 0 ] && [ -n "$sockets" ] && only_new_process_listens; then sockets=; fi
  if [ -n "$has_ss" ]; then
    print_section socket printf %s "$sockets"
  elif [ -n "$sockets" ]; then
    printf '%s\n' "$sockets" | while read -r local_address _; do v listen "$local_address"; done
  fi
}

# read_peer_address FILE: sets `peer_address` to the IP address in the peer URL of an environment file. It is empty for a host name.
read_peer_address() {
  peer_address=
  if [ ! -f "$1" ] || [ ! -r "$1" ]; then return 0; fi
  while IFS= read -r option; do
    case $option in ETCD_INITIAL_ADVERTISE_PEER_URLS=http*) peer_address=${option#*://}; break;; esac
  done <"$1"
  # Without the port, and without the brackets of IPv6.
  peer_address=${peer_address%:*}
  peer_address=${peer_address#\[}
  peer_address=${peer_address%\]}
  case $peer_address in *[!0-9a-f.:]*) peer_address=;; esac
}

# Reports the routes that etcd-ha has added for former addresses, the host's addresses, and the routes to the members.
report_routes() {
  if ! has_program ip; then return 0; fi
  # The other members know this one at that address. The inventory may have another one by now.
  read_peer_address "$active_folder/etcd.conf"
  # The line about `lo` separates the two kinds of routes.
  printf '%s\n' "route show table all proto $FORMER_ROUTES" 'link show lo' 'address show' "$ROUTES" \
    "${peer_address:+route get $peer_address}" | print_section routes ip -o -force -batch -
}

# Reports the marks that client connections have to be closed: on this host, and on another one that could not be reached.
report_connection_marks() {
  if [ -r "$CONNECTION_MARK" ]; then report_first_line connection-mark "$CONNECTION_MARK"; fi
  if [ -e "$CONNECTION_MARK.elsewhere" ]; then v unmarked-host yes; fi
}
