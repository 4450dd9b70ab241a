//! Single members.

use super::scenes::*;
use model::cluster::testing::State::*;
use model::host::{Holder, OtherUnit, Supervisor};

/// Another deploy would change nothing.
#[test]
fn no_deploy_if_the_member_fails_with_the_desired_options() {
    let words = "listen tcp 192.0.2.1:2381: bind: cannot assign requested address";
    for (previous, rollback) in [(Some("older"), true), (None, false)] {
        let hosts = vec![Ok(crashing(words).with(move |facts| facts.config.previous = previous.map(str::to_owned))); 3];
        let said = text(&explain(&view(&[Down, Down, Down], hosts)));
        assert!(!said.contains("etcd-ha deploy"), "{said}");
        assert_eq!(said.contains("etcd-ha rollback -i prod.yaml"), rollback, "{said}");
    }
    let said = text(&explain(&view(
        &[Down, Down, Down],
        vec![Ok(crashing(words).with(|facts| facts.service.unit_text = Some("[Service]".into()))); 3],
    )));
    assert!(said.contains("etcd-ha deploy"), "{said}");
}

/// Messages of the peers about the missing member are not findings about the peers.
#[test]
fn an_unreachable_host() {
    let complaint = r#"{"level":"warn","msg":"prober detected unhealthy status","remote-peer-id":"a3","error":"dial tcp 10.19.0.57:2380: i/o timeout"}"#;
    let peer = || Ok(says(runs(), &[(1.0, complaint)]));
    let explanation = explain(&view(&[Leads, Follows, Down], vec![peer(), peer(), unreachable(3)]));
    insta::assert_snapshot!(text(&explanation));
}

#[test]
fn a_port_that_another_program_uses() {
    let mut host = crashing(
        r#"{"level":"fatal","msg":"discovery failed","error":"listen tcp 10.19.0.56:2380: bind: address already in use"}"#,
    );
    host.close_up.holders = vec![Holder { socket: "0.0.0.0:2380".parse().unwrap(), pid: 812, name: "haproxy".into() }];
    let explanation = explain(&view(&[Leads, Down, Follows], vec![Ok(runs()), Ok(host), Ok(runs())]));
    insta::assert_snapshot!(text(&explanation));
}

#[test]
fn a_program_with_the_same_port_at_another_address_is_not_blamed() {
    for (socket, is_blamed) in
        [("192.0.2.9:2379", false), ("[2001:db8::1]:2380", false), ("127.0.0.1:2379", true), ("[::]:2380", true)]
    {
        let mut host = crashing("listen tcp 10.19.0.56:2380: bind: address already in use");
        host.close_up.holders = vec![Holder { socket: socket.parse().unwrap(), pid: 812, name: "haproxy".into() }];
        let said = text(&explain(&view(&[Leads, Down, Follows], vec![Ok(runs()), Ok(host), Ok(runs())])));
        assert_eq!(said.contains("haproxy"), is_blamed, "{socket}: {said}");
    }
}

#[test]
fn a_stopped_or_masked_unit() {
    let mut stopped = unit("inactive", "dead", 0);
    stopped.close_up.inactive_for = Some(780.0);
    let down = view(&[Leads, Down, Follows], vec![Ok(runs()), Ok(stopped.clone()), Ok(runs())]);
    let explanation = explain(&down);
    insta::assert_snapshot!(text(&explanation));
    let stopped = stopped.with(|facts| facts.unit.load = "masked".into());
    let explanation = explain(&view(&[Leads, Down, Follows], vec![Ok(runs()), Ok(stopped), Ok(runs())]));
    assert_eq!(kinds(&explanation), [("node02", "masked")]);
}

#[test]
fn an_unknown_message() {
    let host = crashing(r#"{"level":"fatal","msg":"something new","error":"out of luck"}"#);
    let explanation = explain(&view(&[Leads, Follows, Down], vec![Ok(runs()), Ok(runs()), Ok(host)]));
    insta::assert_snapshot!(text(&explanation));
}

#[test]
fn a_closed_port_is_not_the_cause_of_a_crash() {
    let refused = r#"{"level":"warn","msg":"failed to get version","remote-member-id":"a3","error":"connect: connection refused"}"#;
    let mut host = crashing("");
    host.close_up.journal.clear();
    let peer = says(runs(), &[(1.0, refused)]);
    let explanation = explain(&view(&[Leads, Follows, Down], vec![Ok(peer), Ok(runs()), Ok(host)]));
    assert_eq!(kinds(&explanation), [("node03", "unknown")]);
    assert!(text(&explanation).contains("there is no journal of it"), "{}", text(&explanation));
}

#[test]
fn a_fault_keeps_its_fix_beside_a_notice_of_the_same_host() {
    let disabled = runs().with(|facts| facts.unit.enabled = "disabled".to_owned());
    let revoking = || Ok(runs().with(|facts| _ = facts.tls.revoked.insert("1f".to_owned())));
    let explanation = explain(&view(&[Leads, Follows, Follows], vec![revoking(), revoking(), Ok(disabled)]));
    assert_eq!(kinds(&explanation), ["half-revoked", "not-enabled"].map(|kind| ("node03", kind)));
    assert_eq!(explanation.findings[0].fix(), Some(crate::remedy::Fix::Revoke));
}

#[test]
fn a_host_has_all_its_findings() {
    let host = runs().with(|facts| {
        facts.service.supervisor = Supervisor::OtherUnit(OtherUnit::InPlaceOfOurs);
        facts.mounts.space.values_mut().for_each(|space| space.free = 0);
    });
    let revoking = || Ok(runs().with(|facts| _ = facts.tls.revoked.insert("1f".to_owned())));
    let explanation = explain(&view(&[Leads, Follows, Follows], vec![revoking(), revoking(), Ok(host)]));
    assert_eq!(kinds(&explanation), ["disk-full", "unit-rewritten", "half-revoked"].map(|kind| ("node03", kind)));
    assert!(explanation.findings.iter().all(|finding| finding.fix().is_none()), "{explanation:?}");
}

#[test]
fn data_that_only_root_can_see_is_not_lost() {
    let host = runs().with(|facts| (facts.login.uid, facts.data) = (Some(1000), None));
    let explanation = explain(&view(&[Leads, Follows, Follows], vec![Ok(runs()), Ok(runs()), Ok(host)]));
    assert_eq!((kinds(&explanation), explanation.is_healthy()), (vec![("node03", "no-root")], true));
}

#[test]
fn a_slow_leader_is_no_fault_of_a_follower() {
    let late = r#"{"level":"warn","msg":"leader failed to send out heartbeat on time; took too long","to":"a3"}"#;
    for host in [crashing("out of luck"), unit("activating", "start", 77)] {
        let hosts = vec![Ok(says(runs(), &[(1.0, late)])), Ok(runs()), Ok(host)];
        assert_eq!(kinds(&explain(&view(&[Leads, Follows, Down], hosts))), [("node03", "unknown")]);
    }
}
