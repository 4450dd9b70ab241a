//! Requests with an inventory or a password that is not the current one.

use super::*;
use model::cluster::health::ClusterHealth;
use model::cluster::testing::probes;

#[test]
fn restored_members_get_the_version_that_runs_unless_the_data_asks_for_another() {
    for (name, written, restored) in [
        ("a.db", "3.5.9", "3.5.16"),
        ("a.db", "3.4.30", "3.5.16"),
        ("a.db", "3.6.14", "3.5.16"),
        ("newer.db", "3.6.14", "3.6.14"),
        ("upgrade.db", "3.4.30", "3.4.30"),
        ("upgrade.db", "3.5.9", "3.5.16"),
        ("latest", "3.4.30", "3.5.16"),
    ] {
        let mut scene = scene(&[Leads, Follows, Follows], 3);
        scene.inventory.version = written.parse().unwrap();
        let scope = decide(&scene, backup(name), None).0.unwrap().remove(0).scope;
        let versions = [scope.inventory.version.to_string(), scope.restore.unwrap().record.version.to_string()];
        assert_eq!(versions, [restored; 2], "{name} with {written}");
    }
}

#[test]
fn no_restore_onto_empty_hosts_brings_an_earlier_ca_back() {
    let deployed = scene(&[Leads, Follows, Follows], 3);
    assert_eq!(said(&deployed, backup("rotated.db")), "Restore 1");
    let empty = scene(&[Down, Down, Down], 3).facts_of_all(|facts| facts.data = None);
    assert!(said(&empty, backup("rotated.db")).contains("a change of the CA"));
}

#[test]
fn only_requests_that_need_the_login_are_refused_for_it() {
    let refused = "etcd refuses the password in the inventory's `auth`";
    for (denied, intent, expected) in [
        (true, deploy(false), refused),
        (true, replace("node02", ""), refused),
        (true, Intent::Maintain, refused),
        (true, backup("a.db"), "Restore 1"),
        // The certificate is that of a user.
        (false, deploy(false), refused),
        (false, replace("node02", ""), "join node02"),
    ] {
        let (mut scene, mut probes) = (scene(&[Leads, Follows, Follows], 3), probes(&[Leads, Follows, Follows]));
        for report in probes.iter_mut().filter_map(|probe| probe.report.as_mut().ok()) {
            (report.wrong_password, report.denied) = (true, denied);
        }
        scene.members = Some(Arc::new(ClusterHealth::assess(probes)));
        assert_eq!(said(&scene, intent), expected);
    }
}

/// The refusal of a deploy to the empty hosts 10.19.0.55 to 57. The members at the addresses in `answering` serve.
fn refusal_of_first_deploy(scene: &Scene, endpoints: &[&str], answering: &str, is_destroyed: bool) -> String {
    let endpoints = endpoints.iter().map(ToString::to_string).collect();
    let client = pki::Connected { name: "db".parse().unwrap(), kind: "patroni".into(), endpoints };
    let mut evidence = Evidence { clients: Some(vec![client]), ..Evidence::default() };
    evidence.cluster.connections = Some([].into());
    loop {
        let next = next_pass(&request(scene, deploy(false)), &scene.cluster(), &evidence);
        match next.passes {
            Err(Halt::Needs(Need::Observation(needs))) => evidence.needs = needs,
            Err(Halt::Needs(Need::Answers(hosts))) => {
                for host in hosts {
                    let report = probes(&[Leads]).remove(0).report.ok().filter(|_| host.address == answering);
                    evidence.cluster.members.answers.insert(host, report);
                }
            }
            Err(Halt::Needs(Need::PastService)) => {
                let destroyed_at = is_destroyed.then_some(time::OffsetDateTime::UNIX_EPOCH);
                evidence.cluster.past_service =
                    Some(crate::planner::evidence::PastService { has_served: false, destroyed_at });
            }
            Err(Halt::Refused(error)) => {
                let overridden = Request { new_cluster: true, ..request(scene, deploy(false)) };
                assert!(!matches!(next_pass(&overridden, &scene.cluster(), &evidence).passes, Err(Halt::Refused(_))));
                return format!("{error:?}");
            }
            passes => {
                let announcement = "this deploy creates a new, empty cluster on node01, node02, node03\n";
                assert!(next.remarks.contains(&Remark::Note(announcement.to_owned())), "{passes:?}");
                return passes.unwrap()[0].warnings.join("\n");
            }
        }
    }
}

#[test]
fn a_deploy_to_empty_hosts_is_refused_beside_other_members() {
    const OWN: &str = "10.19.0.55";
    const OLD: &str = "10.19.0.70";
    let old_endpoint = ["https://10.19.0.70:2379"];
    let (knows, answers) =
        ("the PKI folder knows members of this cluster at 10.19.0.70,", "still answer at 10.19.0.70,");
    for (what, certified, endpoints, is_adopted, answering, want) in [
        ("the first deploy", &[][..], &[][..], false, "", ""),
        ("after a destroy", &[OWN], &["https://10.19.0.55:2379"], false, "", ""),
        ("after a replacement and a destroy", &[OWN, OLD], &old_endpoint, false, "", ""),
        ("after a takeover and a destroy", &[OWN], &[], true, "", ""),
        ("all hosts are swapped", &[OLD], &old_endpoint, false, OLD, answers),
        ("and the old ones are down", &[OLD], &old_endpoint, false, "", knows),
        ("a folder without the members' certificates", &[], &old_endpoint, false, "", knows),
        ("the second attempt", &[OWN, OLD], &[], false, OLD, answers),
        ("an adopted cluster", &[], &[], true, "", "has adopted the cluster"),
    ] {
        let mut scene = Scene::fresh();
        let certificate = |address: &&str| pki::Profile { names: vec![address.to_string()], ..Default::default() };
        scene.member_certificates = certified.iter().map(certificate).collect();
        if is_adopted {
            let adopted = crate::tasks::tests::adopted::found(super::adopted::TLS).inventory.hosts[0].adopted;
            scene.inventory.hosts.iter_mut().for_each(|host| host.adopted = adopted);
        }
        let said = refusal_of_first_deploy(&scene, endpoints, answering, false);
        assert!(said.contains(want) && said.contains("replace HOST --with") != want.is_empty(), "{what}: {said}");
        let after_destroy = refusal_of_first_deploy(&scene, endpoints, answering, true);
        assert_eq!(after_destroy.is_empty(), answering.is_empty(), "{what}: {after_destroy}");
    }
}

#[test]
fn a_deploy_to_empty_hosts_is_refused_if_backups_may_have_been_missed() {
    let mut scene = Scene::fresh();
    scene.backup_search.problem = Some("`s3://bucket` could not be searched".to_owned());
    let said = refusal_of_first_deploy(&scene, &[], "", false);
    assert!(said.contains("BackupsUnknown") && said.contains("s3://bucket") && said.contains("backup list"), "{said}");
    let warning_after_destroy = refusal_of_first_deploy(&scene, &[], "", true);
    assert!(
        warning_after_destroy.starts_with("a new cluster starts empty, and `s3://bucket`"),
        "{warning_after_destroy}"
    );
}
