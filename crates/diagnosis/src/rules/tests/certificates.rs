//! Certificates of members and clients.

use super::scenes::*;
use crate::Details;
use crate::certificates::{PortReport, Served};
use crate::observation::Upkeep;
use etcd::api::{Admission, CallError};
use model::cluster::testing::State::*;
use pki::{ExpiringClient, Inspection, Role, ServedFlaw};
use time::macros::datetime;

/// Only the journals of the peers name the reason.
#[test]
fn a_certificate_that_the_peers_refuse() {
    let own = r#"{"level":"warn","msg":"rejected connection on peer endpoint","remote-addr":"10.19.0.55:44986","error":"remote error: tls: bad certificate"}"#;
    let peers = r#"{"level":"warn","msg":"rejected connection on peer endpoint","remote-addr":"10.19.0.57:56844","error":"x509: certificate has expired or is not yet valid: current time 2026-11-26T02:42:19Z is after 2026-11-26T01:42:18Z"}"#;
    let ill = says(unit("activating", "start", 77), &[(3.0, own)]);
    let hosts = || vec![Ok(says(runs(), &[(2.0, peers)])), Ok(runs()), Ok(ill.clone())];
    let explanation = explain(&view(&[Leads, Follows, Down], hosts()));
    insta::assert_snapshot!(text(&explanation));
    // Old messages are no evidence.
    let mut old = hosts();
    old[0] = Ok(says(runs(), &[(45.0, peers)]));
    assert_eq!(kinds(&explain(&view(&[Leads, Follows, Follows], old.clone()))), []);
    assert_eq!(kinds(&explain(&view(&[Leads, Follows, Down], old))), [("node03", "told-bad")]);
}

/// The member is healthy, but cannot open new connections to its peers. Messages from before its start do not count.
#[test]
fn a_healthy_member_that_peers_reject() {
    let words = |msg: &str| {
        format!(
            r#"{{"level":"warn","msg":"{msg}","remote-addr":"10.19.0.57:5","error":"x509: certificate specifies an incompatible key usage"}}"#
        )
    };
    let refused = |age: f64, active_for: f64, msg: &str| {
        let mut host = runs();
        host.close_up.active_for = Some(active_for);
        let peer = says(runs(), &[(age, &words(msg))]);
        let explanation = explain(&view(&[Leads, Follows, Follows], vec![Ok(peer), Ok(runs()), Ok(host)]));
        (explanation.is_healthy(), explanation.findings.len())
    };
    assert_eq!(refused(2.0, 600.0, "rejected connection on peer endpoint"), (false, 1));
    assert_eq!(refused(2.0, 1.5, "rejected connection on peer endpoint"), (true, 0));
    assert_eq!(refused(2.0, 600.0, "prober detected unhealthy status"), (true, 0));
}

/// The reports on both ports of a host, with these flaws of the certificates.
fn ports(host: &str, client: &[ServedFlaw], peer: &[ServedFlaw]) -> Vec<PortReport> {
    let port = |role, port, flaws: &[ServedFlaw]| PortReport {
        host: host.to_owned(),
        role,
        port,
        outcome: Ok(Served {
            certificate: Inspection { certificate: None, flaws: flaws.to_vec() },
            version: Some("1.3"),
            with_certificate: Admission::Granted,
            without_certificate: Ok(Admission::Refused("certificate required".to_owned())),
            is_open: false,
        }),
    };
    vec![port(Role::Client, 2379, client), port(Role::Peer, 2380, peer)]
}

#[test]
fn wrong_certificates_without_messages() {
    let lacking = ServedFlaw::Outdated("it lacks the usage clientAuth".to_owned());
    let other = ServedFlaw::Other { file: "node02-peer.pem".into(), serial: Some("77".into()) };
    let mut well = view(&[Leads, Follows, Follows], vec![Ok(runs()), Ok(runs()), Ok(runs())]);
    well.details.ports =
        [ports("node01", &[], &[]), ports("node02", &[], &[lacking, other.clone()]), ports("node03", &[], &[])]
            .concat();
    let explanation = explain(&well);
    assert!(!explanation.is_healthy());
    insta::assert_snapshot!(text(&explanation));
    // Another valid certificate works.
    well.details.ports = ports("node02", std::slice::from_ref(&other), std::slice::from_ref(&other));
    let explanation = explain(&well);
    assert!(explanation.is_healthy());
    assert_eq!(kinds(&explanation), [("node02", "certificate")]);
    // An expiry in the future is no finding, and neither is a port without an answer.
    well.details.ports = ports("node02", &[ServedFlaw::ExpiresSoon(time::macros::datetime!(2026-12-01 0:00 UTC))], &[]);
    well.details.ports[1].outcome = Err(CallError::Tcp("refused".to_owned()));
    assert_eq!(kinds(&explain(&well)), []);
}

#[test]
fn outdated_messages_about_certificates() {
    let complaint = r#"{"level":"warn","msg":"rejected connection on peer endpoint","remote-addr":"10.19.0.56:5000","error":"tls: failed to find any PEM data in certificate input"}"#;
    let view = |ports| {
        let hosts = vec![Ok(runs()), Ok(says(runs(), &[(7.0, complaint)])), Ok(runs())];
        View { details: Details { ports, ..Details::default() }, ..view(&[Leads, Stuck, Follows], hosts) }
    };
    let cut = [("node02", "certificate-cut")];
    assert_eq!(kinds(&explain(&view(Vec::new()))), cut);
    assert_eq!(kinds(&explain(&view(ports("node02", &[], &[ServedFlaw::Foreign("it is empty".to_owned())])))), cut);
    assert_ne!(kinds(&explain(&view(ports("node02", &[], &[])))), cut);
}

/// Open connections survive the expiry, so all members are healthy.
#[test]
fn expired_client_certificates() {
    let client = |expired| ExpiringClient {
        name: "patroni".parse().unwrap(),
        not_after: datetime!(2026-12-17 19:00 UTC),
        expired,
    };
    let refusal = r#"{"level":"warn","msg":"rejected connection on client endpoint","remote-addr":"10.19.0.9:41","error":"tls: failed to verify certificate: x509: certificate has expired or is not yet valid: current time 2026-12-17T19:05:00Z is after 2026-12-17T19:00:00Z"}"#;
    let well = |clients, refusals: &[(f64, &str)]| {
        let hosts = vec![Ok(runs()), Ok(says(runs(), refusals)), Ok(runs())];
        explain(&View {
            details: Details {
                upkeep: Some(Upkeep { expiring_clients: clients, ..Upkeep::default() }),
                ..Details::default()
            },
            ..view(&[Leads, Follows, Follows], hosts)
        })
    };
    let lately = [(400.0, refusal), (12.0, refusal), (2.0, refusal)];
    for (clients, refusals, kind, is_well) in [
        (vec![client(false)], &[][..], "client-certificate", true),
        (vec![client(true)], &[], "client-certificate", true),
        (vec![client(true)], &lately, "client-certificate", false),
        // The certificate was not issued here, or was just replaced.
        (vec![], &lately, "client-refused", true),
    ] {
        let explanation = well(clients, refusals);
        assert_eq!(
            (kinds(&explanation), explanation.is_healthy()),
            (vec![("", kind)], is_well),
            "{}",
            text(&explanation)
        );
    }
    assert!(well(vec![], &lately[..1]).findings.is_empty());
    insta::assert_snapshot!(text(&well(vec![client(true)], &lately)));
}
