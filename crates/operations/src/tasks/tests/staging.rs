//! Uploading files to a host and activating them.

use super::{Case, Want, case, changes, fails, nothing, refusal};
use crate::tasks::install::activate::Activate;
use crate::tasks::{Decision, HostTask as _};
use common::error::ExitStatus;
use model::cluster::scene::{Scene, archive, crash, file, folder, link, other_pki, pki, starting, stop};
use model::cluster::testing::State::*;
use model::cluster::{Change, after};
use model::desired::config::value_of;
use model::desired::{Desired, Membership, config};
use model::host::facts::ConfigFolder;
use model::host::{GENERATION, Generation, HostFacts, Release};

/// The desired files, staged.
fn staged(scene: Scene) -> Scene {
    let (host, facts) = (&scene.inventory.hosts[0], &scene.facts["node01"]);
    let desired = scene.desired();
    let (name, files) =
        (desired.generation_on(host, facts), desired.as_generation(&desired.release_folder(host, facts)));
    scene.facts(|facts| _ = facts.config.generations.insert(name, files))
}

/// The active generation of `node01`.
fn active(facts: &mut HostFacts) -> &mut Generation {
    facts.config.generations.get_mut(facts.config.active.as_ref().unwrap()).unwrap()
}

/// A deployed host that should get certificates of another CA.
fn wanting_another_ca() -> Scene {
    Scene::deployed().desiring("3.5.16", &other_pki())
}

/// A deployed host whose server certificate was replaced in the PKI folder.
fn wanting_another_leaf() -> Scene {
    Scene::deployed().facts(|facts| {
        active(facts).files.insert("ssl/server.pem".into(), file("the one before", 0o644, "etcd:etcd"));
    })
}

const STAGE: &str = "stage configuration, certificates and unit";

pub(super) fn cases() -> Vec<Case> {
    let release = |sha256: &str, whole| Release { archive_sha256: sha256.into(), whole };
    vec![
        case(
            "prepare_host",
            "a fresh host",
            Scene::fresh(),
            changes(["create the system user `etcd`", "create /opt/etcd", "create /etc/etcd", "create /var/lib/etcd"]),
        ),
        case("prepare_host", "a host that is as it should be", Scene::deployed(), nothing()),
        case(
            "prepare_host",
            "root has restored the data",
            Scene::deployed()
                .facts(|facts| facts.path_problems.not_owned = Some("/var/lib/etcd/member/snap/db".into())),
            changes(["give `etcd` its data, of which /var/lib/etcd/member/snap/db belongs to another user"]),
        ),
        case(
            "prepare_host",
            "a data folder that others can read",
            Scene::deployed().facts(|facts| {
                facts.files.insert("/var/lib/etcd".into(), folder(0o755, "etcd:etcd"));
            }),
            changes(["set owner and mode of /var/lib/etcd"]),
        ),
        case(
            "prepare_host",
            "a data folder that is root's",
            Scene::deployed().facts(|facts| {
                facts.files.insert("/var/lib/etcd".into(), folder(0o700, "root:root"));
            }),
            changes(["set owner and mode of /var/lib/etcd"]),
        ),
        case(
            "prepare_host",
            "a data folder that is a link to another disk",
            Scene::deployed().facts(|facts| {
                facts.files.insert("/var/lib/etcd".into(), link("/srv/etcd"));
            }),
            nothing(),
        ),
        case(
            "prepare_host",
            "a folder with a stricter mode",
            Scene::deployed().facts(|facts| {
                facts.files.insert("/etc/etcd".into(), folder(0o750, "root:etcd"));
            }),
            nothing(),
        ),
        case(
            "prepare_host",
            "a folder in which others can write",
            Scene::deployed().facts(|facts| {
                facts.files.insert("/etc/etcd".into(), folder(0o777, "nobody:root"));
            }),
            changes(["keep others from writing in /etc/etcd"]),
        ),
        case("stage_release", "a fresh host", Scene::fresh(), changes(["upload and unpack etcd 3.5.16 (21.00 MiB)"])),
        case("stage_release", "a host that has it", Scene::deployed(), nothing()),
        case(
            "stage_release",
            "another version beside the old one",
            Scene::deployed().desiring("3.5.30", pki()),
            changes(["upload and unpack etcd 3.5.30 (21.00 MiB)"]),
        ),
        case(
            "stage_release",
            "its files were altered",
            Scene::deployed().facts(|facts| {
                facts.releases.insert("3.5.16".into(), release(&"5".repeat(64), false));
            }),
            changes(["unpack etcd 3.5.16 again, since its files were changed"]),
        ),
        case(
            "stage_release",
            "another build",
            Scene::deployed().facts(|facts| {
                facts.releases.insert("3.5.16".into(), release(&"6".repeat(64), true));
            }),
            changes(["upload and unpack another build of etcd 3.5.16 (21.00 MiB) as 3.5.16+55555555"]),
        ),
        case("stage_config", "a fresh host", Scene::fresh(), changes([STAGE])),
        case(
            "stage_config",
            "a revocation list in PEM",
            Scene { probe: Some(0), ..Scene::deployed() },
            fails(
                "`client-crl-file` or `peer-crl-file` is in PEM, with which etcd 3.6 and later refuse every connection",
            ),
        ),
        case("stage_config", "the files are active", Scene::deployed(), nothing()),
        case("stage_config", "the files are staged", staged(Scene::fresh()), nothing()),
        case("stage_config", "another setting", Scene::deployed().wanting_another_setting(), changes([STAGE])),
        case("stage_config", "a renewed certificate", wanting_another_leaf(), changes([STAGE])),
        case(
            "stage_config",
            "a key that others can read",
            Scene::deployed().facts(|facts| active(facts).files.get_mut("ssl/peer-key.pem").unwrap().mode = 0o644),
            changes([STAGE]),
        ),
        case(
            "stage_config",
            "a key that etcd cannot read",
            Scene::deployed()
                .facts(|facts| active(facts).files.get_mut("ssl/peer-key.pem").unwrap().owner = "root:root".into()),
            changes([STAGE]),
        ),
        case(
            "stage_config",
            "another CA",
            wanting_another_ca(),
            fails("the member on `node01` trusts another CA than the one in the PKI folder"),
        ),
        case(
            "stage_config",
            "another CA for a host without data",
            wanting_another_ca().facts(|facts| facts.data = None),
            changes([STAGE]),
        ),
        case(
            "activate",
            "a fresh host",
            staged(Scene::fresh()),
            changes([
                "use the release in /opt/etcd/releases/3.5.16",
                "activate CA and certificates",
                "allow the first start (/etc/etcd/join)",
                "write /etc/etcd/active/etcd.conf",
                "write /etc/systemd/system/etcd.service",
            ]),
        ),
        case("activate", "a host that is as it should be", Scene::deployed(), nothing()),
        case(
            "activate",
            "another setting for a member that serves",
            staged(Scene::deployed().wanting_another_setting()),
            nothing(),
        ),
        case(
            "activate",
            "the same in its turn",
            staged(Scene::deployed().wanting_another_setting()).rolling(),
            changes(["write /etc/etcd/active/etcd.conf"]),
        ),
        case(
            "activate",
            "the same, but its member is down",
            staged(Scene::deployed().wanting_another_setting()).facts(stop),
            nothing(),
        ),
        case(
            "activate",
            "the same, but its member was killed, and is about to be started again",
            staged(Scene::deployed().wanting_another_setting()).facts(crash),
            nothing(),
        ),
        case(
            "activate",
            "the same in the turn of a member that is down",
            staged(Scene::deployed().wanting_another_setting()).facts(stop).rolling(),
            changes(["write /etc/etcd/active/etcd.conf"]),
        ),
        // Otherwise `start` would repeatedly restart it with the old files.
        case(
            "activate",
            "another setting for a new member without data",
            staged(Scene::deployed().wanting_another_setting()).facts(|facts| {
                starting(facts, Some("older"));
                facts.data = None;
            }),
            changes(["write /etc/etcd/active/etcd.conf"]),
        ),
        case(
            "activate",
            "a renewed certificate in its turn",
            wanting_another_leaf().rolling(),
            changes(["activate certificates"]),
        ),
        case("activate", "a renewed certificate of a member that serves", wanting_another_leaf(), nothing()),
        case(
            "activate",
            "a renewed certificate of a member that cannot be reached, since its own has expired",
            wanting_another_leaf().members(&[Down, Leads, Follows]),
            changes(["activate certificates"]),
        ),
        case(
            "activate",
            "the same, and a setting",
            staged(Scene::deployed().wanting_another_setting()).members(&[Down, Leads, Follows]),
            nothing(),
        ),
        case(
            "activate",
            "another build of the same version in its turn",
            Scene::deployed()
                .facts(|facts| {
                    facts.releases.insert("3.5.16".into(), release(&"6".repeat(64), true));
                    facts.releases.insert("3.5.16+55555555".into(), release(&"5".repeat(64), true));
                })
                .rolling(),
            changes(["use the release in /opt/etcd/releases/3.5.16+55555555"]),
        ),
        case(
            "activate",
            "another version in its turn",
            Scene::deployed().desiring("3.5.30", pki()).rolling(),
            changes(["use the release in /opt/etcd/releases/3.5.30", "write /etc/etcd/active/etcd.conf"]),
        ),
        case("activate_certificates", "nothing new", Scene::deployed(), nothing()),
        case("activate_certificates", "another leaf", wanting_another_leaf(), changes(["activate certificates"])),
        case(
            r#"{"activate_certificates": {"stopped": true}}"#,
            "another CA while it runs",
            wanting_another_ca(),
            nothing(),
        ),
        case(
            "activate_certificates",
            "a leaf from elsewhere, for clients alone",
            wanting_another_leaf().facts(|facts| {
                facts.tls.sources.insert("server.pem".into(), Default::default());
            }),
            nothing(),
        ),
        case("activate_certificates", "another CA", wanting_another_ca(), nothing()),
        case(
            "activate_certificates",
            "a leaf and a setting",
            wanting_another_leaf().wanting_another_setting(),
            nothing(),
        ),
        case(
            "activate",
            "another unit in its turn",
            Scene::deployed().facts(|facts| facts.service.unit_text = Some("older".into())).rolling(),
            changes(["write /etc/systemd/system/etcd.service"]),
        ),
        case(
            "activate",
            "a binary that is not linked",
            Scene::deployed().facts(|facts| _ = facts.files.remove("/usr/local/bin/etcd")).rolling(),
            changes(["link /usr/local/bin/etcd to it"]),
        ),
        case(
            "activate",
            "staged files that are not needed",
            Scene::deployed()
                .facts(|facts| _ = facts.config.generations.insert("other".into(), Generation::default()))
                .rolling(),
            changes(["delete files that an interrupted run left staged"]),
        ),
    ]
}

#[test]
fn another_ca_is_refused_with_a_way_out() {
    let case = case("stage_config", "another CA", wanting_another_ca(), Want::Nothing);
    let (exit, hint) = refusal(&case, &case.scene.cluster());
    assert_eq!(exit, ExitStatus::Refused);
    assert_eq!(
        hint.as_deref(),
        Some(
            "put back the PKI folder with which the cluster was created (`pki.dir`, `pki.ca_cert`); to change to another CA, \
             or if the folder is lost, run `etcd-ha certs rotate-ca`"
        )
    );
}

/// On a slow host, the other members form the new cluster before this one has activated its files.
#[test]
fn a_first_start_stays_allowed_when_the_cluster_stands() {
    let scene = staged(Scene::fresh());
    let cluster = scene.cluster();
    let activated = after(&scene.node(&cluster), Change::Activate);
    let Some(Ok(membership)) = &scene.membership else { panic!() };
    let standing = Membership::Standing(membership.cluster_id());
    let scene = Scene { membership: Some(Ok(standing)), ..Scene::fresh() }.desiring("3.5.16", pki());
    let scene = scene.facts(|facts| *facts = activated.clone());
    let decision = Activate::default().check(&scene.node(&scene.cluster())).unwrap();
    assert!(matches!(decision, Decision::Nothing), "{decision:?}");
}

#[test]
fn a_plan_has_differences_of_text_files_and_no_keys() {
    let scene = staged(Scene::deployed().wanting_another_setting()).rolling();
    let cluster = scene.cluster();
    let Ok(Decision::Do(_, changes)) = Activate::default().check(&scene.node(&cluster)) else { panic!() };
    let diff = changes[0].diff.as_ref().unwrap();
    assert_eq!(diff.path, "/etc/etcd/active/etcd.conf");
    assert_eq!(value_of(&diff.old, "ETCD_HEARTBEAT_INTERVAL"), None);
    assert_eq!(value_of(&diff.new, "ETCD_HEARTBEAT_INTERVAL"), Some("150"));
    let scene = staged(Scene::fresh());
    let cluster = scene.cluster();
    let Ok(Decision::Do(_, changes)) = Activate::default().check(&scene.node(&cluster)) else { panic!() };
    let shown: Vec<Option<&str>> =
        changes.iter().map(|change| change.diff.as_ref().map(|diff| diff.old.as_str())).collect();
    assert_eq!(shown, [None, None, None, Some(""), Some("")]);
}

#[test]
fn the_desired_files() {
    let scene = Scene::fresh();
    let desired = scene.desired();
    let names: Vec<(&str, u32)> = desired.certificates.iter().map(|file| (file.name, file.mode)).collect();
    let public = [("ca.pem", 0o644), ("server.pem", 0o644), ("server-key.pem", 0o600)];
    assert_eq!(names, [&public[..], &[("peer.pem", 0o644), ("peer-key.pem", 0o600), ("crl.der", 0o644)]].concat());
    for file in &desired.certificates {
        assert_eq!(
            String::from_utf8_lossy(&file.content).contains("PRIVATE KEY"),
            file.name.ends_with("-key.pem"),
            "{}",
            file.name
        );
    }
    assert!(!desired.environment.contains("PRIVATE") && !desired.unit.contains("PRIVATE"));
    assert_eq!(value_of(&desired.environment, GENERATION), Some(desired.digest.as_str()));
    let Some(Ok(Membership::Founding(founding))) = &scene.membership else { panic!() };
    assert_eq!(value_of(&desired.environment, config::CLUSTER_ID), Some(founding.cluster_id().to_string().as_str()));
    let host = &scene.inventory.hosts[0];
    let release = |digit: &str| Release { archive_sha256: digit.repeat(64), whole: true };
    let facts = |builds: &[(&str, &str)]| {
        let builds = builds.iter().map(|(name, digit)| ((*name).to_owned(), release(digit)));
        HostFacts { releases: builds.collect(), ..HostFacts::default() }
    };
    for (builds, want) in [
        (&[][..], "3.5.16"),
        (&[("3.5.16", "5")], "3.5.16"),
        // Another build exists, and may be active.
        (&[("3.5.16", "6")], "3.5.16+55555555"),
        (&[("3.5.16", "6"), ("3.5.16+55555555", "5")], "3.5.16+55555555"),
        (&[("3.5.16+55555555", "5")], "3.5.16+55555555"),
        (&[("3.5.16+66666666", "6")], "3.5.16"),
    ] {
        assert_eq!(desired.release_folder(host, &facts(builds)), format!("/opt/etcd/releases/{want}"), "{builds:?}");
    }
    // A generation with changed files is not overwritten, since it may be active.
    let altered = (desired.generation.clone(), Generation::default());
    let facts = HostFacts {
        config: ConfigFolder { generations: [altered].into(), ..ConfigFolder::default() },
        ..HostFacts::default()
    };
    assert_eq!(desired.generation_on(host, &facts), format!("{}.1", desired.generation));
    // After a second change, the first name is free again, and the active copy has the desired files.
    let (copy, release) = (format!("{}.2", desired.generation), desired.release_folder(host, &facts));
    let generations = [(copy.clone(), desired.as_generation(&release))].into();
    let facts = HostFacts {
        config: ConfigFolder { active: Some(copy.clone()), generations, ..ConfigFolder::default() },
        ..HostFacts::default()
    };
    assert_eq!(desired.generation_on(host, &facts), copy);
    let stranger = model::inventory::Host { name: "node09".into(), ..host.clone() };
    let membership = scene.membership.clone().unwrap().unwrap();
    assert!(
        Desired::of(
            &scene.inventory,
            &stranger,
            &facts,
            &membership,
            pki(),
            archive("3.5.16"),
            time::OffsetDateTime::now_utc()
        )
        .is_none()
    );
}

#[test]
fn only_an_existing_member_may_be_named_root() {
    for (scene, allowed) in [(Scene::fresh(), false), (Scene::deployed(), true)] {
        let cluster = scene.cluster();
        let root = model::inventory::Host { name: "root".to_owned(), ..scene.node(&cluster).host.clone() };
        let node = model::cluster::HostNode { host: &root, ..scene.node(&cluster) };
        assert_eq!(crate::tasks::install::prepare_host::PrepareHost {}.check(&node).is_ok(), allowed);
    }
}

#[test]
fn the_folder_with_the_trusted_ca_is_named() {
    let mut scene = wanting_another_ca();
    scene.other_cas.insert(scene.facts["node01"].trusted_ca().unwrap().to_owned(), "old.pki".into());
    let case = case("stage_config", "another CA", scene, nothing());
    let needs = crate::tasks::install::stage_config::StageConfig {}.needs();
    let (_, hint) = super::refusal(&case, &case.scene.cluster_for(needs));
    assert_eq!(hint.unwrap(), "`old.pki` has that CA: write `pki: { dir: old.pki }` into the inventory");
}
