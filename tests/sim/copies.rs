//! The files on the user's machine, which need not be the team's current ones.

use crate::command::Command;
use crate::folder::Folder;
use crate::host_files::{Variant, name};
use crate::site::Site;
use etcd::api::{CallError, Report, UNNAMED};
use model::cluster::LocalPki;
use model::cluster::health::AccessDenial;
use model::desired::sha256;
use model::host::HostFacts;
use pki::{Rotation, Stage};

/// A setting that a colleague deploys, and that an old copy of the inventory lacks.
pub const SETTING: (&str, &str) = ("  settings: { heartbeat-interval: 150 }\n", "ETCD_HEARTBEAT_INTERVAL=150");

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Files {
    #[default]
    Current,
    /// The inventory and the PKI folder are from before a colleague's commands.
    OldCopy,
    NoFolder,
    WrongPassword,
    ExpiredAdmin,
}

#[derive(Debug, Clone, Default)]
pub struct Own {
    pub files: Files,
    /// The team's PKI folder, while the user has another one.
    pub current: Option<Folder>,
}

/// Gives the user these files in place of the current ones.
pub fn use_files(site: &mut Site, files: Files) {
    let is_other = matches!(files, Files::OldCopy | Files::NoFolder);
    site.copy = Own { files, current: is_other.then(|| std::mem::take(&mut site.folder)) };
    site.inventory = site.inventory.replace(SETTING.0, "");
    site.record(|| format!("the user has {files:?}"));
}

/// Gives the user the current PKI folder and password.
pub fn use_current_files(site: &mut Site) {
    site.folder = std::mem::take(&mut site.copy).current.unwrap_or(site.folder);
    site.record(|| "the user has the current files".to_owned());
}

/// Does that if the advice asks for it.
pub fn get_files_by_hand(site: &mut Site, advice: &str) -> bool {
    let is_due = match site.copy.files {
        Files::WrongPassword => advice.contains("correct the password"),
        Files::OldCopy => advice.contains("current PKI folder") || advice.contains("get the current one"),
        _ => false,
    };
    if is_due {
        use_current_files(site);
    }
    is_due
}

/// Whether the members take the user for no user of etcd.
pub fn denies_controller(site: &Site, place: usize) -> bool {
    let trusts_new_admin = site.folder.stage().is_some_and(Stage::has_new_clients) && site.trusts_new_ca(place);
    match site.copy.files {
        Files::WrongPassword => site.inventory.contains("clients: http"),
        _ => site.has_users && !site.inventory.contains("auth:") && lacks_admin(site) && !trusts_new_admin,
    }
}

/// Whether the user's folder has no admin certificate that the members accept, so that a member's own is used.
pub fn lacks_admin(site: &Site) -> bool {
    let is_replaced = matches!(site.copy.current, Some(Folder::Rotated | Folder::Rotating(Stage::Drop)));
    site.copy.files == Files::NoFolder || is_replaced
}

/// A member's answer to the user's credentials.
pub fn as_logged_in(site: &Site, place: usize, mut report: Report) -> Report {
    let status = &mut report.status;
    report.wrong_password = site.copy.files == Files::WrongPassword && status.leader.is_some();
    if denies_controller(site, place) {
        report.denied = report.wrong_password || site.copy.files != Files::WrongPassword;
        status.leader = status.leader.map(|leader| if leader == status.member { leader } else { UNNAMED });
        report.members = Err(CallError::Refused { call: "member list", message: "user name is empty".to_owned() });
    }
    report
}

pub fn refused_admin(site: &Site) -> Option<AccessDenial> {
    let problem = "the admin certificate has expired".to_owned();
    (site.copy.files == Files::ExpiredAdmin).then_some(AccessDenial::Admin { problem, has_ca_key: true })
}

/// The user's folder with the revocations that a run has seen on the hosts.
pub fn merged_folder(site: &Site, sees_revocations: bool) -> Folder {
    let merges = sees_revocations && site.copy.files == Files::OldCopy && site.folder == Folder::First;
    if merges { Folder::Revoked } else { site.folder }
}

/// Gives the user's folder the revocations that a run has seen on the hosts, and a valid admin certificate.
pub fn update_folder(site: &mut Site, sees_revocations: bool) {
    site.folder = merged_folder(site, sees_revocations);
    if refused_admin(site).is_some() {
        use_current_files(site);
    }
}

/// The rotation in the user's folder. Each has its own ID, although all lead to the same CA.
pub fn rotation_in_folder(site: &Site) -> Option<Rotation> {
    Some(Rotation { id: sha256(site.rotations.to_string()), ..site.folder.pki(Variant::Base).rotation()?.clone() })
}

pub fn local_pki(site: &Site, variant: Variant, sees_revocations: bool) -> LocalPki {
    let (folder, new_ca) =
        (merged_folder(site, sees_revocations), site.copy.files == Files::NoFolder && site.folder == Folder::First);
    let pki = folder.pki(variant);
    let is_outdated = folder != site.folder || site.copy.files == Files::ExpiredAdmin;
    LocalPki {
        issue: Vec::from_iter(is_outdated.then(|| "bring the folder up to date".to_owned())),
        ca: if new_ca { String::new() } else { pki.ca_pem().to_owned() },
        new_ca,
        former_cas: folder.former_cas(),
        revoked: pki.revocations().serials.clone(),
        is_rotating: folder.stage().is_some(),
        rotation: rotation_in_folder(site).map(|rotation| (rotation.id, rotation.stage == Stage::Abort)),
        ..LocalPki::default()
    }
}

/// Checks that a run has given no client its access back, and no member the settings of an old inventory.
pub fn check_nothing_is_undone(site: &mut Site, command: &Command, before: &Site) {
    let settled = |site: &'_ Site| -> Vec<(usize, [bool; 3])> {
        let members = site.machines.iter().enumerate().filter(|(_, machine)| machine.disk.data.is_some());
        let files =
            members.filter_map(|(place, machine)| Some((place, machine.disk.files()?, machine.disk.unconfirmed())));
        let has = |files: &crate::host_files::HostFiles| {
            [!files.revoked.is_empty(), files.trust.has_dropped_old(), files.environment.options.contains(SETTING.1)]
        };
        files.map(|(place, files, unconfirmed)| (place, has(files).map(|has| has && !unconfirmed))).collect()
    };
    let is_deploy = matches!(
        command,
        Command::Deploy { .. }
            | Command::DeployOn(_)
            | Command::Upgrade(_)
            | Command::Playbook(_)
            | Command::Rollback
            | Command::RollbackLastApplied
    );
    let undone =
        [(18, "accepts the revoked client"), (18, "trusts the old CA"), (8, "has the settings of the old inventory")];
    let (was, is) = (settled(before), settled(site));
    for (index, (invariant, what)) in undone.into_iter().enumerate().filter(|(index, _)| *index < 2 || !is_deploy) {
        let all_had = !was.is_empty() && was.iter().all(|(_, has)| has[index]);
        let had = |place: usize| all_had || (index < 2 && was.iter().any(|(other, has)| *other == place && has[index]));
        let is_lost = |(place, has): &&(usize, [bool; 3])| {
            had(*place) && !has[index] && !site.machines[*place].disk.unconfirmed()
        };
        if let Some((place, _)) = is.iter().find(is_lost).filter(|_| before.copy.current.is_some()) {
            site.invariants.report(invariant, format!("after {command:?}, {} {what}", name(*place)));
        }
    }
}

/// The state of the folder that has given a host the certificates which it keeps, with this revocation list.
pub fn kept_folder(facts: &HostFacts, host: &str, list: &[u8]) -> Folder {
    let has = |name: &str, text: &str| facts.generation().and_then(|active| active.sha256(name)) == Some(&sha256(text));
    let fits = |folder: &Folder| {
        let pki = folder.pki(Variant::Base);
        let own = pki.member(host).expect("it has all hosts");
        let has_revocations = pki.revocations().serials == pki::revoked_serials(list).unwrap_or_default();
        has("ssl/ca.pem", pki.ca_pem()) && has("ssl/peer.pem", &own.peer.certificate) && has_revocations
    };
    Folder::ALL.into_iter().find(fits).unwrap_or_default()
}
