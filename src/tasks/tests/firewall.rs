//! The zones that the script of `firewall` chooses. Stand-ins describe a host with a public and a private interface.

use crate::host::with_parameters;
use common::testing::{SHELLS, run_in, shells};

const SCRIPT: &str = include_str!("../install/firewall.sh");
const SETTINGS: &str = "external interfaces: eth0\ninternal interfaces: eth1\n";
const HOST: &str = r#"
getent() { case $2 in own.test) echo '127.0.1.1 STREAM';; local.test) echo '::1 STREAM';; inside.test) echo '10.0.1.5 STREAM';; esac; }
ip() {
  case $* in
    *'show to 192.168.0.5') echo '2: eth0    inet 192.168.0.5/24';;
    *'show to 10.0.1.5') echo '3: eth1    inet 10.0.1.5/24';;
    *'show to ::1') echo '1: lo    inet6 ::1/128';;
    'route get 2001:'*) return 2;;
    'route get 127.'*) echo "local $3 dev lo src 127.0.0.1";;
    'route get 10.0.1.'*) echo "$3 dev eth1 src 10.0.1.5";;
    route*) echo "$3 via 192.168.0.1 dev eth0 src 192.168.0.5";;
  esac
}
"#;

#[test]
fn each_address_of_a_member_has_its_zone() {
    let (functions, _) = SCRIPT.split_once("\nresolved=").unwrap();
    let text = format!("{HOST}{functions}\nzones \"$SETTINGS\" | sort -u | xargs >&2");
    for (what, addresses, zones) in [
        ("one address", "10.0.1.5", "internal"),
        ("a name", "inside.test", "internal"),
        ("both interfaces", "10.0.1.5 192.168.0.5", "external internal"),
        ("behind NAT", "203.0.113.5", "external"),
        ("behind NAT, with a private peer address", "10.0.1.5 203.0.113.5", "external internal"),
        ("a floating address that another host has", "10.0.1.9 192.168.0.5", "external internal"),
        ("a floating address in the member's own network", "10.0.1.5 10.0.1.9", "internal"),
        ("a name of the IPv4 loopback, with a private peer address", "10.0.1.5 own.test", "external internal"),
        ("an address without a route", "10.0.1.5 2001:db8::5", "internal"),
        ("an unknown name, with a private peer address", "10.0.1.5 unknown.test", "internal"),
        ("only an unknown name", "unknown.test", "external"),
        ("a name of the IPv6 loopback", "local.test", "external"),
    ] {
        let script = with_parameters(&[("ADDRESSES", &addresses), ("SETTINGS", &SETTINGS), ("RECORD", &"")], &text);
        for shell in shells(&SHELLS) {
            let ran = run_in(shell, &script, b"", None);
            assert_eq!((ran.status, ran.stderr.trim_end()), (0, zones), "{what}, in {shell}");
        }
    }
}
