//! The passes for adopted clusters, and from HTTP to TLS.

use super::{decide, deploy, replace, said};
use crate::inventory::{ClientSchemes, PeerScheme};
use crate::operations::{Intent, TakeOver};
use crate::playbook::Playbook;
use crate::tasks::tests::adopted::found;
use crate::tasks::tests::scene::{Scene, stop};

const TLS: &str =
    "--listen-client-urls=https://10.19.0.55:2379 --listen-peer-urls=https://10.19.0.55:2380 --peer-cert-file=/c";
const PLAIN: &str = "--listen-client-urls=http://10.19.0.55:2379 --listen-peer-urls=http://10.19.0.55:2380";

fn allowing(allowed: TakeOver) -> Intent {
    let mut intent = deploy(false);
    if let Intent::Deploy { take_over, .. } = &mut intent {
        *take_over = allowed;
    }
    intent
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
    for (what, scene, intent, want) in [
        ("no consent", found(TLS), deploy(false), not_ours),
        ("a replacement", found(TLS), replace("node01", ""), not_ours),
        ("a destroy", found(TLS), Intent::Destroy { data: true }, not_ours),
        ("maintenance", found(TLS), Intent::Maintain, "maintain"),
        ("the same for a pod", read_only(), Intent::Maintain, "maintain"),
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
        ("a member that is down", found(TLS).facts(stop), rolling(), "the member on `node01` does not run"),
        (
            "a private folder above the data",
            found(TLS).facts(|facts| facts.closed_parent = Some("/var/lib/postgresql".to_owned())),
            rolling(),
            "the user `etcd` could not reach the data on `node01`",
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
        let said = said(&scene, intent);
        assert!(said.starts_with(want), "{what}: {said}");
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
    use crate::cluster::Change::{Defragment, DeleteData, Harmless, Reboot, Restart, RollBack, Stage, Start, Stop};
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
        scene.facts_of_all(|facts| facts.booted_by_systemd = true)
    };
    let mut read_only = disabled();
    read_only.inventory.hosts.iter_mut().flat_map(|host| &mut host.adopted).for_each(|it| it.read_only = true);
    for (scene, step, commands) in [
        (disabled(), "etcd-ha deploy -i prod.yaml --take-over", 1),
        (disabled().facts(|facts| facts.closed_parent = Some("/srv".to_owned())), "chmod o+x /srv", 0),
        (read_only, "correct it with what set it up", 0),
    ] {
        let said = super::repairs::explained(&scene);
        assert!(said.contains(step) && said.matches(" -i prod.yaml").count() == commands, "{said}");
    }
    let ours = Scene::deployed().facts(|facts| facts.unit.enabled = "disabled".to_owned());
    for (scene, command) in
        [(ours, "etcd-ha repair -i prod.yaml"), (disabled(), "etcd-ha deploy -i prod.yaml --take-over")]
    {
        let said = super::repairs::explained(&scene);
        assert!(said.contains(command) && said.matches("etcd-ha ").count() == 1, "{said}");
    }
}
