use super::*;
use proptest::prelude::*;
use time::macros::datetime;

const NOW: OffsetDateTime = datetime!(2026-11-10 12:00 UTC);

fn names(names: &[&str]) -> Vec<Name> {
    names.iter().map(|name| name.parse().map_or_else(|_| Name::Dns((*name).to_owned()), Name::Ip)).collect()
}

fn desired() -> Desired {
    Desired::new(Kind::Server { member: "node01".to_owned() }, names(&["10.19.0.55", "localhost"]))
}

fn leaf() -> Leaf {
    Leaf {
        common_name: "node01".to_owned(),
        names: names(&["10.19.0.55", "localhost"]),
        server_auth: true,
        client_auth: true,
        not_before: NOW - Duration::days(100),
        not_after: NOW + Duration::days(265),
        issued_by_ca: true,
        rejected: None,
    }
}

fn renewal() -> Renewal {
    Renewal { now: NOW, before: Duration::days(30), not_after: NOW + Duration::days(365) }
}

#[test]
fn a_peer_certificate_keeps_its_common_name_until_members_require_another() {
    let tolerant = Desired::new(Kind::Peer { member: "node01".to_owned() }, desired().names);
    assert_eq!(outdated(&leaf(), &tolerant, renewal()), None);
    let strict = Desired { keeps_any_common_name: false, ..tolerant };
    assert_eq!(outdated(&leaf(), &strict, renewal()), Some(Reason::Unusable("its common name is `node01`".to_owned())));
}

#[test]
fn reasons_to_replace_a_certificate() {
    type Change = fn(&mut Leaf);
    let cases: &[(&str, Change, Option<&str>)] = &[
        ("unchanged", |_| {}, None),
        ("other order", |l| l.names.reverse(), None),
        ("CA", |l| l.issued_by_ca = false, Some("another CA issued it")),
        ("CN", |l| l.common_name = "node02".into(), Some("its common name is `node02`")),
        ("server", |l| l.server_auth = false, Some("it lacks the usage serverAuth")),
        ("client", |l| l.client_auth = false, Some("it lacks the usage clientAuth")),
        (
            "both",
            |l| (l.server_auth, l.client_auth) = (false, false),
            Some("it lacks the usage serverAuth and clientAuth"),
        ),
        ("names", |l| l.names = names(&["10.19.0.60", "localhost"]), Some("names differ (+10.19.0.55, -10.19.0.60)")),
        (
            "an address stored as a DNS name",
            |l| l.names = vec![Name::Dns("10.19.0.55".into()), Name::Dns("localhost".into())],
            Some("names differ (+10.19.0.55, -10.19.0.55)"),
        ),
        ("31 days", |l| l.not_after = NOW + Duration::days(31), None),
        ("30 days", |l| l.not_after = NOW + Duration::days(30), None),
        (
            "under 30 days",
            |l| l.not_after = NOW + Duration::days(30) - Duration::SECOND,
            Some("it expires on 2026-12-10 11:59 UTC"),
        ),
        ("expired", |l| l.not_after = NOW, Some("it expired on 2026-11-10 12:00 UTC")),
        ("future", |l| l.not_before = NOW + Duration::HOUR, Some("it is not valid before 2026-11-10 13:00 UTC")),
        ("short-lived, new", |l| (l.not_before, l.not_after) = (NOW - Duration::HOUR, NOW + Duration::DAY), None),
        (
            "short-lived, old",
            |l| (l.not_before, l.not_after) = (NOW - Duration::DAY, NOW + Duration::HOUR),
            Some("it expires on 2026-11-10 13:00 UTC"),
        ),
        ("rejected", |l| l.rejected = Some("no".into()), Some("it would not verify: no")),
    ];
    for (case, change, reason) in cases {
        let mut leaf = leaf();
        change(&mut leaf);
        let actual = outdated(&leaf, &desired(), renewal()).map(|reason| reason.to_string());
        assert_eq!(actual.as_deref(), *reason, "{case}");
    }
}

#[test]
fn a_certificate_that_ends_with_its_ca_is_kept() {
    let mut leaf = leaf();
    leaf.not_after = NOW + Duration::days(3);
    let renewal = Renewal { not_after: leaf.not_after, ..renewal() };
    assert_eq!(outdated(&leaf, &desired(), renewal), None);
}

#[test]
fn an_admin_certificate_needs_no_server_usage() {
    let desired = Desired::new(Kind::Admin, vec![]);
    let leaf = Leaf { common_name: "root".to_owned(), names: vec![], server_auth: false, ..leaf() };
    assert_eq!(outdated(&leaf, &desired, renewal()), None);
}

proptest! {
    /// Otherwise every run would issue it again.
    #[test]
    fn a_new_certificate_is_not_outdated(lifetime in 1i64..400_000_000, before in 0i64..400_000_000, left in 1i64..400_000_000) {
        let ca_end = NOW + Duration::seconds(left);
        let not_after = (NOW + Duration::seconds(lifetime)).min(ca_end);
        let new = Leaf { not_before: NOW - Duration::HOUR, not_after, ..leaf() };
        let renewal = Renewal { now: NOW, before: Duration::seconds(before), not_after };
        prop_assert_eq!(outdated(&new, &desired(), renewal), None);
    }

    /// Otherwise a cluster would stop without a warning.
    #[test]
    fn a_certificate_is_renewed_before_it_expires(lifetime in 10i64..400_000_000, before in 1i64..400_000_000) {
        let old = Leaf { not_before: NOW, not_after: NOW + Duration::seconds(lifetime), ..leaf() };
        let now = old.not_after - Duration::SECOND;
        let renewal = Renewal {
            now,
            before: Duration::seconds(before.max(2)),
            not_after: now + Duration::seconds(lifetime),
        };
        prop_assert_eq!(outdated(&old, &desired(), renewal), Some(Reason::ExpiresSoon(old.not_after)));
    }
}
