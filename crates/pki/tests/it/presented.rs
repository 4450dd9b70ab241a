//! Which serial numbers count as presented by a member.

use super::Controller;
use pki::{MemberChains, find_presented_serials};
use std::collections::BTreeSet;

#[test]
fn only_what_a_member_really_needs_is_kept_off_the_list() {
    let controller = Controller::new();
    controller.sh(
        "new() { to=$1; shift; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 9 -subj /CN=$to \
           -keyout $to.key -out $to.crt \"$@\"; }
        leaf() { new \"$@\" -addext basicConstraints=CA:FALSE; }
        new root; new stranger -set_serial 0x40
        new ca -CA root.crt -CAkey root.key -set_serial 0x10
        leaf member -CA ca.crt -CAkey ca.key -set_serial 0x20 -addext subjectAltName=IP:10.0.0.1
        leaf client -CA ca.crt -CAkey ca.key -set_serial 0x30
        leaf forged -CA stranger.crt -CAkey stranger.key -set_serial 0x50 -addext subjectAltName=IP:10.0.0.1",
    );
    let candidates = BTreeSet::from(["10", "20", "30", "40", "50"].map(str::to_owned));
    for (what, chain, own_cas, has_left, expected) in [
        ("a member with its CA", "member.crt ca.crt", "root.crt", false, "10 20"),
        ("a member that has left", "member.crt ca.crt", "root.crt", true, "10"),
        ("a host that adds a client", "member.crt ca.crt client.crt", "root.crt", false, "10 20"),
        ("a host that shows a client", "client.crt ca.crt", "root.crt", false, "10"),
        ("a host with a CA of its own", "forged.crt stranger.crt", "root.crt stranger.crt", false, ""),
    ] {
        let member = MemberChains {
            names: vec!["10.0.0.1".to_owned()],
            chains: vec![controller.sh(&format!("cat {chain}"))],
            cas: controller.sh(&format!("cat {own_cas}")),
            ..MemberChains::default()
        };
        let mut peer = MemberChains { cas: controller.sh("cat root.crt"), ..MemberChains::default() };
        if has_left {
            peer.leaving.insert(("10.0.0.1".to_owned(), "20".to_owned()));
        }
        let presented = find_presented_serials(&[member, peer], &candidates);
        let serials: Vec<String> = presented.into_iter().map(|found| found.serial).collect();
        assert_eq!(serials.join(" "), expected, "{what}");
    }
}
