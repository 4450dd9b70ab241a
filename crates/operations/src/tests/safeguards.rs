//! When a deploy closes the peer port, and when a removal ends a member's keys.

use super::*;
use model::cluster::scene::pki;
use model::inventory::{SafeguardGoal, Safeguards};

const STATES: [State; 3] = [Leads, Follows, Follows];

/// Takes the checks out of the member's files, and gives it a peer certificate with its own name.
fn as_of_layout2(facts: &mut HostFacts) {
    let environment = facts.config.environment.take().unwrap();
    let lines = environment
        .lines()
        .filter(|line| !["_CRL_FILE=", "_ALLOWED_CN=", "_RETENTION="].iter().any(|end| line.contains(end)));
    facts.config.environment = Some(lines.map(|line| format!("{line}\n")).collect());
    facts.tls.certificates.insert("peer".to_owned(), pki().member("node01").unwrap().server.certificate.clone());
}

fn with_named_certificate(facts: &mut HostFacts) {
    facts.tls.certificates.insert("peer".to_owned(), pki().member("node01").unwrap().peer.certificate.clone());
}

/// Each pass with what it does about the checks, and then the warnings.
fn describe(request: &Request, scene: &Scene, evidence: &Evidence) -> String {
    let next = next_pass(request, &scene.cluster(), evidence);
    let mut words = Vec::new();
    for pass in next.passes.unwrap() {
        let goal = match &pass.scope.inventory.hosts.last().unwrap().safeguard_goal {
            SafeguardGoal::Keep => "",
            SafeguardGoal::Prepare => " names",
            SafeguardGoal::Exactly(Safeguards { peer_name: Some(_), revocation_list: true, .. }) => " requires",
            SafeguardGoal::Exactly(_) => " lacks",
        };
        let outage = if pass.outage { " outage" } else { "" };
        let again = if pass.decides_again { " again" } else { "" };
        words.push(format!("{:?}{goal}{outage}{again}", pass.step));
    }
    for remark in next.remarks {
        if let Remark::Warning(warning) = remark {
            words.push(warning);
        }
    }
    words.join(", ")
}

fn evidence_with_key(ca_key: Result<(), String>, done: &[Step]) -> Evidence {
    let mut evidence = Evidence {
        ca_key: Some(ca_key),
        needs: model::cluster::Needs { pki: true, ..Default::default() },
        done: done.to_vec(),
        clients: Some(Vec::new()),
        ..Evidence::default()
    };
    evidence.cluster.connections = Some(Default::default());
    evidence
}

#[test]
fn a_deploy_adds_the_checks_once_all_certificates_have_the_name() {
    let old = |states: &[State]| scene(states, states.len()).facts_of_all(as_of_layout2);
    let named = |states: &[State]| old(states).facts_of_all(with_named_certificate);
    let keep: fn(&mut Request) = |_| {};
    let limit: fn(&mut Request) = |request| request.limit = vec!["node01".to_owned()];
    let outage: fn(&mut Request) = |request| request.take_over = TakeOver::WithOutage;
    for (what, scene, change, done, expected) in [
        ("nothing is missing", scene(&STATES, 3), keep, &[][..], "Deploy"),
        ("names first", old(&STATES), keep, &[], "Play, PeerNames names again, Deploy"),
        ("then the requirement", named(&STATES), keep, &[Step::PeerNames], "Deploy requires"),
        (
            "one host has missed its name",
            named(&STATES).facts(as_of_layout2),
            keep,
            &[Step::PeerNames],
            "Deploy names again",
        ),
        ("after that deploy", named(&STATES), keep, &[Step::Deploy], "Safeguards requires"),
        ("a limit", old(&STATES), limit, &[], "Deploy, after this deploy, the port for peers admits clients"),
        ("two voters serve", old(&[Leads, Follows, Down]), keep, &[], "Deploy, after this deploy"),
        ("two members", old(&[Leads, Follows]), keep, &[], "Deploy, after this deploy"),
        ("two members and an outage", named(&[Leads, Follows]), outage, &[], "Deploy requires outage"),
        ("one member", old(&[Leads]), keep, &[], "Deploy, after this deploy"),
        ("one member and an outage", old(&[Leads]), outage, &[], "Deploy requires"),
        ("one member that restarts anyway", old(&[Leads]).wanting_another_setting(), keep, &[], "Deploy requires"),
    ] {
        let mut request = request(&scene, deploy(false));
        change(&mut request);
        let described = describe(&request, &scene, &evidence_with_key(Ok(()), done));
        let fits =
            if expected.contains("after this") { described.starts_with(expected) } else { described == expected };
        assert!(fits, "{what}: {described}");
    }
}

#[test]
fn without_the_ca_key_a_deploy_does_all_else() {
    let scene = scene(&STATES, 3).facts_of_all(as_of_layout2);
    let described =
        describe(&request(&scene, deploy(false)), &scene, &evidence_with_key(Err("NO KEY".to_owned()), &[]));
    assert!(described.starts_with("Deploy, after this deploy") && described.ends_with(": NO KEY"), "{described}");
}

#[test]
fn a_new_member_gets_the_checks_of_the_others_and_no_rescue_asks_for_the_ca_key() {
    for (scene, has_checks) in [(scene(&STATES, 3), true), (scene(&STATES, 3).facts_of_all(as_of_layout2), false)] {
        let (passes, asked) = decide(&scene.unobserved("node03"), replace("node03", "node04=10.19.0.58"), None);
        let passes = passes.unwrap();
        let join = passes.iter().find(|pass| matches!(pass.step, Step::Join(_))).unwrap();
        let peer_name = has_checks.then(|| pki::PEER_NAME.to_owned());
        let checks = Safeguards { revocation_list: has_checks, peer_name, compaction: has_checks };
        assert_eq!(join.scope.inventory.host("node04").unwrap().safeguard_goal, SafeguardGoal::Exactly(checks));
        assert!(!asked.contains(&Need::CaKey));
    }
}

#[test]
fn a_removal_revokes_only_without_a_restart_and_with_the_ca_key() {
    let left = [Step::Leave("node04".to_owned())];
    for (scene, ca_key, expected) in [
        (scene(&STATES, 3), Ok(()), r#"ChangePki(RevokeMembers(["node04"])), Certificates"#),
        (scene(&STATES, 3), Err("NO KEY".to_owned()), "node04`: NO KEY"),
        (scene(&STATES, 3).facts_of_all(as_of_layout2), Ok(()), "restart for their first revocation"),
    ] {
        let request = request(&scene, Intent::Remove { host: "node04".parse().unwrap(), forget: false });
        let described = describe(&request, &scene, &evidence_with_key(ca_key, &left));
        assert!(described.ends_with(expected), "{described}");
    }
}
