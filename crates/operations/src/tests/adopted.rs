//! The passes for adopted clusters, and from HTTP to TLS.

use super::{decide, deploy, replace, said, said_with};
use crate::playbook::Playbook;
use crate::tasks::tests::adopted::found;
use crate::{Intent, TakeOver};
use model::cluster::scene::{Scene, stop};
use model::host::{OtherUnit, Supervisor};
use model::inventory::{ClientSchemes, PeerScheme};

pub(super) const TLS: &str =
    "--listen-client-urls=https://10.19.0.55:2379 --listen-peer-urls=https://10.19.0.55:2380 --peer-cert-file=/c";
const PLAIN: &str = "--listen-client-urls=http://10.19.0.55:2379 --listen-peer-urls=http://10.19.0.55:2380";

fn allowing(allowed: TakeOver) -> (Intent, TakeOver) {
    (deploy(false), allowed)
}

fn wanting(mut scene: Scene, clients: ClientSchemes, peers: PeerScheme) -> Scene {
    scene.inventory.hosts.iter_mut().for_each(|host| (host.tls.clients, host.tls.peers) = (clients, peers));
    scene
}

/// Members of ours that run with these listeners.
fn listening(clients: &str, peers: &str, has_peer_certificate: bool) -> Scene {
    Scene::deployed().facts_of_all(|facts| {
        let variables = &mut facts.process.as_mut().unwrap().variables;
        variables.retain(|line| {
            !line.starts_with("ETCD_LISTEN_") && (has_peer_certificate || !line.starts_with("ETCD_PEER_"))
        });
        let urls = |schemes: &str| {
            schemes.split(' ').map(|scheme| format!("{scheme}://10.19.0.55:1")).collect::<Vec<_>>().join(",")
        };
        variables.extend([
            format!("ETCD_LISTEN_CLIENT_URLS={}", urls(clients)),
            format!("ETCD_LISTEN_PEER_URLS={}", urls(peers)),
        ]);
    })
}

#[test]
fn adopted_members_change_only_by_a_takeover() {
    let read_only = || {
        let mut scene = found(TLS);
        scene.inventory.hosts.iter_mut().for_each(|host| host.adopted.as_mut().unwrap().read_only = true);
        scene
    };
    let (rolling, not_ours) =
        (|| allowing(TakeOver::Rolling), "etcd-ha has not taken over the members on node01, node02, node03");
    let old = |version| found(TLS).running([version; 3]);
    let drop_in = |path: &'static str| found(TLS).facts(|facts| facts.unit.drop_ins = path.to_owned());
    for (what, scene, (intent, allowed), want) in [
        ("no consent", found(TLS), allowing(TakeOver::No), not_ours),
        ("a replacement", found(TLS), (replace("node01", ""), TakeOver::No), not_ours),
        ("a destroy", found(TLS), (Intent::Destroy { data: true }, TakeOver::No), not_ours),
        ("a stop", found(TLS), (Intent::Stop, TakeOver::No), "stop"),
        ("the stop of a pod", read_only(), (Intent::Stop, TakeOver::No), "the cluster is adopted for reading only"),
        ("maintenance", found(TLS), (Intent::Maintain, TakeOver::No), "maintain"),
        ("the same for a pod", read_only(), (Intent::Maintain, TakeOver::No), "maintain"),
        ("the takeover of a pod", read_only(), rolling(), "the cluster is adopted for reading only"),
        ("as found", found(TLS), rolling(), "deploy"),
        ("with a later version", found(TLS).wanting_version("3.5.30"), rolling(), "take over at 3.5.16, deploy"),
        ("3.3 into 3.4", old("3.3.15").wanting_version("3.4.30"), rolling(), "deploy"),
        ("3.3 into 3.5", old("3.3.15"), rolling(), "take over at 3.4."),
        ("3.2", old("3.2.21"), rolling(), "etcd 3.2.21 is too old"),
        ("the same with an outage", old("3.2.21"), allowing(TakeOver::WithOutage), "stop old"),
        (
            "the same without a host",
            old("3.2.21").unobserved("node03"),
            allowing(TakeOver::WithOutage),
            "the member node03 cannot",
        ),
        ("a member that is down", found(TLS).facts(stop), rolling(), "deploy"),
        (
            "a private folder above the data",
            found(TLS).facts(|facts| facts.path_problems.closed_parents = ["/srv".to_owned()].into()),
            rolling(),
            "deploy",
        ),
        (
            "a shared folder for logs",
            found(TLS).facts(|facts| facts.path_problems.beside_log = Some("/var/log/db/a".to_owned())),
            rolling(),
            "etcd-ha's unit would give",
        ),
        ("a drop-in of the unit", drop_in("/etc/systemd/system/etcd.service.d/a.conf"), rolling(), "deploy"),
        ("one of all units", drop_in("/usr/lib/systemd/system/service.d/a.conf"), rolling(), "deploy"),
        (
            "one that stays",
            drop_in("/usr/lib/systemd/system/etcd.service.d/a.conf"),
            rolling(),
            "the drop-in `/usr/lib",
        ),
        (
            "with the move to TLS",
            wanting(found(PLAIN), ClientSchemes::Both, PeerScheme::Https),
            rolling(),
            "take over at 3.5.16, peer certificates, deploy",
        ),
    ] {
        let said = said_with(&scene, intent, allowed);
        assert!(said.starts_with(want), "{what}: {said}");
    }
}

#[test]
fn a_rescue_needs_a_takeover_only_to_change_the_old_installation() {
    use crate::Data;
    use model::cluster::testing::State::{Down, Follows, Leads};
    use model::host::HostFacts;
    use model::host::Started;
    let not_ours = "etcd-ha has not taken over";
    let down = |change: fn(&mut HostFacts)| found(TLS).members(&[Down, Leads, Follows]).facts(stop).facts(change);
    let stopped = || {
        down(|facts| {
            facts.service.started = Some(Started { program: Some("/bin/etcd".to_owned()), ..Started::default() })
        })
    };
    let lost = || down(|facts| facts.data = None);
    let unread = || {
        let mut scene = found(TLS);
        scene.inventory.hosts[0].adopted.as_mut().unwrap().unread = true;
        scene
    };
    let rewritten = || {
        Scene::deployed()
            .facts_of_all(|facts| facts.service.supervisor = Supervisor::OtherUnit(OtherUnit::InPlaceOfOurs))
    };
    let restore = || Intent::Restore {
        data: Data::Backup { name: Some("a.db".to_owned()), again: false, other_cluster: false },
        without: Vec::new(),
    };
    let restart = || Intent::Playbook(Playbook::built_in("start").unwrap());
    for (what, scene, intent, without, with) in [
        ("nothing is wrong", found(TLS), Intent::Repair, "health", "take over at 3.5.16"),
        ("a stopped member", stopped(), Intent::Repair, "Start node01", "Start node01"),
        (
            "a lost program",
            down(|facts| facts.service.started = Some(Started::default())),
            Intent::Repair,
            not_ours,
            "RestoreFiles node01",
        ),
        ("lost data", lost(), Intent::Repair, not_ours, "Rebuild node01"),
        ("its replacement", lost(), replace("node01", ""), not_ours, "join node01"),
        ("a restore", found(TLS), restore(), not_ours, "Restore 1"),
        ("a host that was not read", unread(), deploy(false), not_ours, "`node01` did not answer at the adoption"),
        ("the old unit is back", rewritten(), Intent::Repair, "RestoreFiles node01,node02,node03", "RestoreFiles"),
        ("its start", rewritten(), restart(), "something has replaced the unit", "something has replaced the unit"),
    ] {
        for (allowed, want) in [(TakeOver::No, without), (TakeOver::Rolling, with)] {
            let said = said_with(&scene, intent.clone(), allowed);
            assert!(said.starts_with(want), "{what}, {allowed:?}: {said}");
        }
    }
}

#[test]
fn two_members_are_taken_over_only_with_an_outage() {
    use model::cluster::testing::State::{Follows, Leads};
    let mut two = found(TLS);
    two.inventory.hosts.truncate(2);
    two.facts.remove("node03");
    let two = two.members(&[Leads, Follows]);
    for intent in [deploy(false), Intent::Repair] {
        assert!(said_with(&two, intent.clone(), TakeOver::Rolling).ends_with("two members cannot spare one"));
        let request = crate::Request { take_over: TakeOver::WithOutage, ..super::request(&two, intent) };
        assert!(super::decide_on(&request, &two, None).0.unwrap()[0].outage);
    }
}

#[test]
fn no_change_of_tls_cuts_off_clients_or_peers() {
    use ClientSchemes::{Both, Http, Https};
    let (plain, secure) = (PeerScheme::Http, PeerScheme::Https);
    for (scene, clients, peers, want) in [
        (listening("http", "http", false), Http, plain, "deploy"),
        (listening("http", "http", false), Both, plain, "deploy"),
        (listening("http", "http", false), Both, secure, "peer certificates, deploy"),
        (listening("https http", "http", true), Both, secure, "deploy"),
        (listening("https http", "http", true).unobserved("node03"), Both, secure, "peer certificates, deploy"),
        (listening("https http", "https", true), Https, secure, "deploy"),
        (listening("http", "http", false).running(["3.4.23"; 3]), Both, plain, "with `clients: both`, etcd 3.4.23 may"),
        (listening("http", "http", false).running(["3.4.25"; 3]).wanting_version("3.4.25"), Both, plain, "deploy"),
        (listening("https http", "http", true).running(["3.4.23"; 3]).wanting_version("3.4.23"), Both, plain, "deploy"),
        (listening("http", "http", false), Https, secure, "the member on `node01` serves clients only without TLS"),
        (listening("https", "https", true), Http, secure, "the member on `node01` serves clients only with TLS"),
        (listening("https", "https", true), Https, plain, "the member on `node01` has another protocol for peers"),
    ] {
        let said = said(&wanting(scene, clients, peers), deploy(false));
        assert!(said.starts_with(want), "{clients:?} {peers:?}: {said}");
    }
}

#[test]
fn the_title_of_a_playbook_allows_nothing() {
    use model::cluster::Change::{Defragment, DeleteData, Harmless, Reboot, Restart, RollBack, Stage, Start, Stop};
    for (read_only, allowed) in [(true, &[Defragment][..]), (false, &[Defragment, Start, RollBack])] {
        let mut scene = found(TLS);
        scene.inventory.hosts.iter_mut().for_each(|host| host.adopted.as_mut().unwrap().read_only = read_only);
        for title in ["health", "start", "rollback", "own"] {
            let text = format!("name: {title}\nplays: [{{ name: a, tasks: [stop] }}]");
            let intent = Intent::Playbook(Playbook::parse("own.yaml", &text).unwrap());
            let restriction = decide(&scene, intent, None).0.unwrap().remove(0).restriction.unwrap();
            for change in [Defragment, DeleteData, Harmless, Reboot, Restart, RollBack, Stage, Start, Stop] {
                let allows = restriction.allows(change, Some(&scene.facts["node01"]));
                assert_eq!(allows, allowed.contains(&change), "{title}: {change:?}");
            }
        }
    }
}

#[test]
fn a_command_is_refused_on_a_read_only_cluster_even_with_nothing_to_do() {
    let mut scene = found(TLS);
    scene.inventory.hosts.iter_mut().for_each(|host| host.adopted.as_mut().unwrap().read_only = true);
    for name in ["start", "rollback", "reboot-if-required"] {
        let intent = Intent::Playbook(Playbook::built_in(name).unwrap());
        assert_eq!(said(&scene, intent), "the cluster is adopted for reading only", "{name}");
    }
}

#[test]
fn no_advice_is_a_command_that_adopted_members_refuse() {
    let disabled = || {
        let scene = found(TLS).facts(|facts| facts.unit.enabled = "disabled".to_owned());
        scene.facts_of_all(|facts| facts.system.booted_by_systemd = true)
    };
    let mut read_only = disabled();
    read_only.inventory.hosts.iter_mut().flat_map(|host| &mut host.adopted).for_each(|it| it.read_only = true);
    for scene in [disabled(), read_only] {
        let said = super::repairs::explained(&scene);
        assert!(said.contains("node01 -- systemctl enable etcd") && said.matches("etcd-ha ").count() == 1, "{said}");
    }
    let said = super::repairs::explained(&Scene::deployed().facts(|facts| facts.unit.enabled = "disabled".to_owned()));
    assert!(said.contains("etcd-ha repair -i prod.yaml") && said.matches("etcd-ha ").count() == 1, "{said}");
    let lost = |read_only: bool| {
        use model::cluster::testing::State::{Down, Follows, Leads};
        let mut scene = disabled().members(&[Down, Leads, Follows]).facts(stop).facts(|facts| facts.data = None);
        scene.inventory.hosts.iter_mut().flat_map(|host| &mut host.adopted).for_each(|it| it.read_only = read_only);
        super::repairs::explained(&scene)
    };
    assert!(lost(false).contains("etcd-ha repair -i prod.yaml --take-over"), "{}", lost(false));
    assert!(
        lost(true).contains("correct it with what set it up") && !lost(true).contains("etcd-ha repair"),
        "{}",
        lost(true)
    );
}

/// Members of 3.5.16. The first one fails with a program of this version.
fn with_stray_program(version: &str) -> Scene {
    use model::cluster::testing::State::{Down, Follows, Leads};
    let scene = found(TLS).members(&[Down, Leads, Follows]).facts(model::cluster::scene::crash);
    scene.facts(|facts| facts.service.started.as_mut().unwrap().version = version.parse().ok())
}

/// The versions that the passes of a takeover install.
fn installed_by(scene: &Scene, intent: Intent) -> Vec<String> {
    let request = crate::Request { take_over: TakeOver::Rolling, ..super::request(scene, intent) };
    let passes = super::decide_on(&request, scene, None).0.unwrap();
    passes.iter().map(|pass| pass.scope.inventory.version.to_string()).collect()
}

#[test]
fn a_rescue_keeps_the_version_that_the_cluster_runs() {
    let data = crate::Data::Backup { name: Some("a.db".to_owned()), again: false, other_cluster: false };
    let restore = Intent::Restore { data, without: Vec::new() };
    for stray in ["3.7.1", "3.6.14", "3.5.30", "3.4.30"] {
        for written in ["3.5.16", stray] {
            for intent in [Intent::Repair, replace("node02", ""), restore.clone()] {
                let scene = with_stray_program(stray).wanting_version(written);
                assert_eq!(installed_by(&scene, intent.clone()), ["3.5.16"], "{stray} {written} {intent:?}");
            }
        }
        assert_eq!(installed_by(&with_stray_program(stray), deploy(false)), ["3.5.16"], "{stray}");
    }
    let half_upgraded = found(TLS).running(["3.7.1", "3.7.1", "3.6.14"]).wanting_version("3.7.1");
    assert_eq!(installed_by(&half_upgraded, Intent::Repair), ["3.6.14"]);
}

#[test]
fn a_repair_starts_no_programs_that_would_upgrade_the_data() {
    use model::cluster::testing::State::Down;
    let stopped = |data: &str| {
        let scene = found(TLS).members(&[Down, Down, Down]).facts_of_all(stop).agreed(data);
        scene.facts_of_all(|facts| facts.service.started.as_mut().unwrap().version = "3.6.14".parse().ok())
    };
    assert!(said(&stopped("3.6.0"), Intent::Repair).starts_with("Start"));
    assert!(said_with(&stopped("3.5.0"), Intent::Repair, TakeOver::Rolling).starts_with("RestoreFiles"));
    assert_eq!(installed_by(&stopped("3.5.0"), Intent::Repair), ["3.5.16"]);
}

#[test]
fn only_upgrade_takes_a_cluster_to_the_version_of_a_stray_program() {
    let scene = with_stray_program("3.5.30").wanting_version("3.5.30");
    let mut intent = deploy(false);
    assert!(said_with(&scene, intent.clone(), TakeOver::Rolling).starts_with("the cluster runs etcd 3.5.16, but"));
    if let Intent::Deploy { upgrade, .. } = &mut intent {
        upgrade.is_requested = true;
    }
    assert_eq!(installed_by(&scene, intent), ["3.5.16", "3.5.30"]);
}

#[test]
fn a_member_that_was_added_again_by_hand_belongs_to_the_host_with_the_old_data() {
    use model::cluster::testing::State::{Down, Follows, Leads};
    use model::cluster::testing::{id, listing, probes};
    for learner in [false, true] {
        for scene in [found(TLS), Scene::deployed()] {
            let health = listing(probes(&[Down, Leads, Follows]), |list| {
                list[0].id = id(9);
                list[0].learner = learner;
                list[0].name.clear();
                list[0].client_urls.clear();
            });
            let scene = Scene { members: Some(health.into()), ..scene.facts(stop) };
            let listed = scene.cluster().node(&scene.inventory.hosts[0]).listed();
            assert_eq!(listed, model::cluster::Fact::Known(Some(id(9))));
            assert_eq!(said_with(&scene, Intent::Repair, TakeOver::Rolling), "Rebuild node01");
        }
    }
}
