//! Finds hosts that resolve a member's name to another machine. Its port is open there, too, so no connection test shows that.

use crate::fleet::Fleet;
use crate::host::Script;
use crate::host::scripts::ResolveNameScript;
use futures::future::join_all;
use model::inventory::Host;
use std::collections::BTreeSet;
use std::net::IpAddr;

/// The host that was asked, the member whose address it was asked for, and one answer. Hosts are indexes.
type Answer = (usize, usize, IpAddr);

/// A sentence for each wrong answer, with the index of the host that gave it.
pub async fn misresolved(fleet: &Fleet, hosts: &[&Host]) -> Vec<(usize, String)> {
    let literal = |host: &Host| host.address.parse::<IpAddr>().ok();
    let named = hosts.iter().enumerate().filter(|(_, host)| literal(host).is_none());
    let lookups = named.map(|(index, host)| ResolveNameScript { name: &host.address, index: &index }.text());
    let text: String = lookups.collect();
    if text.is_empty() {
        return Vec::new();
    }
    let text = text + "wait\n";
    let ask = async |(asked, host): (usize, &&Host)| {
        // A host that cannot be asked gives no wrong answer. The probes of the ports report a host that is out of reach.
        let answer =
            fleet.connection(host).await.ok()?.run(Script::read_only("look up the members", &text)).await.ok()?;
        let line = |line: &str| {
            let mut words = line.split_whitespace();
            Some((asked, words.next()?.parse().ok().filter(|of| *of < hosts.len())?, words.next()?.parse().ok()?))
        };
        let given = hosts.iter().enumerate().filter_map(|(of, host)| Some((asked, of, literal(host)?)));
        Some(String::from_utf8_lossy(&answer).lines().filter_map(line).chain(given).collect::<Vec<Answer>>())
    };
    judge(hosts, &join_all(hosts.iter().enumerate().map(ask)).await.into_iter().flatten().flatten().collect())
}

/// An answer is wrong if at least as many hosts have that address for another member, or if it is the asked host's loopback.
///
/// For its own name, a host may answer with all its addresses, also with that of a bridge that every host has. So it wins a tie.
fn judge(hosts: &[&Host], answers: &BTreeSet<Answer>) -> Vec<(usize, String)> {
    let votes =
        |of: usize, address: IpAddr| (0..hosts.len()).filter(|asked| answers.contains(&(*asked, of, address))).count();
    let wrong = |&(asked, of, address): &Answer| {
        let is_rival = |other: &usize| {
            *other != of
                && hosts[*other].peer_port == hosts[of].peer_port
                && votes(*other, address) >= votes(of, address) + usize::from(asked == of)
        };
        let owner =
            if address.is_loopback() { (asked != of).then_some(asked) } else { (0..hosts.len()).find(is_rival) }?;
        let (name, owner) = (&hosts[of].address, &hosts[owner].name);
        let text = format!("host `{}` resolves `{name}` to {address}, which is `{owner}`", hosts[asked].name);
        name.parse::<IpAddr>().is_err().then_some((asked, text))
    };
    answers.iter().filter_map(wrong).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::inventory::Inventory;

    #[test]
    fn the_minority_is_wrong() {
        let inventory = Inventory::parse("a.yaml".as_ref(), "cluster: c\nhosts: [a, b, c]", None).unwrap();
        let hosts: Vec<&Host> = inventory.hosts.iter().collect();
        // For each host, the last digit of its answers for a, b and c. `0` is its loopback.
        for (answers, want) in [
            ("123 123 123", &[][..]),
            ("023 103 120", &[]),
            ("123 456 123", &[]),
            ("923 193 129", &[]),
            ("223 123 123", &["host `a` resolves `a` to 10.0.0.2, which is `b`"]),
            ("133 123 123", &["host `a` resolves `b` to 10.0.0.3, which is `c`"]),
            ("123 003 123", &["host `b` resolves `a` to 127.0.1.1, which is `b`"]),
            (
                "123 123 213",
                &["host `c` resolves `a` to 10.0.0.2, which is `b`", "host `c` resolves `b` to 10.0.0.1, which is `a`"],
            ),
        ] {
            let address = |digit| IpAddr::from(if digit == b'0' { [127, 0, 1, 1] } else { [10, 0, 0, digit - b'0'] });
            let of_host = |(asked, digits): (usize, &'static str)| {
                digits.bytes().enumerate().map(move |(of, digit)| (asked, of, address(digit)))
            };
            let found = judge(&hosts, &answers.split(' ').enumerate().flat_map(of_host).collect());
            assert_eq!(found.into_iter().map(|(_, text)| text).collect::<Vec<_>>(), want, "{answers}");
        }
    }
}
