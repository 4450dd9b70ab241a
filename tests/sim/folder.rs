//! The PKI folder on the controller. Each of its states comes from a real folder.

use crate::host_files::{MAX_HOSTS, Variant, address, name};
use model::desired::sha256;
use operations::tasks::ChangePki;
use pki::{ClientRequest, KeyAlgorithm, Member, Pki, Settings, Stage, Subject, Trusted};
use std::collections::{BTreeSet, HashMap};
use std::path::Path;
use std::process::Command;
use std::sync::OnceLock;
use std::time::Duration;
use time::OffsetDateTime;

/// The state of the PKI folder.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum Folder {
    /// No rotation has begun.
    #[default]
    First,
    /// The same after a client was revoked.
    Revoked,
    Rotating(Stage),
    Aborted,
    Rotated,
}

struct Folders {
    pkis: HashMap<Folder, Pki>,
    /// The first CA with other certificates for the members.
    other_leaves: Pki,
    former_cas: BTreeSet<String>,
}

pub fn settings(dir: &Path) -> Settings {
    Settings {
        dir: dir.to_owned(),
        external_ca: None,
        key_command: None,
        encrypt_ca_key: false,
        key: KeyAlgorithm::EcdsaP256,
        subject: Subject::default(),
        ca_lifetime: Duration::from_secs(87_600 * 3600),
        leaf_lifetime: Duration::from_secs(87_600 * 3600),
        renew_before: Duration::from_secs(30 * 86_400),
        key_is_optional: false,
    }
}

/// Takes a folder through a rotation, and a copy of it through an abort.
fn folders() -> &'static Folders {
    static FOLDERS: OnceLock<Folders> = OnceLock::new();
    FOLDERS.get_or_init(|| {
        let (place, now) = (tempfile::tempdir().unwrap(), OffsetDateTime::now_utc());
        let [rotated, aborted, revoked] =
            ["rotated", "aborted", "revoked"].map(|name| settings(&place.path().join(name)));
        let load = |settings: &Settings, domain: &str| {
            let member = |place| Member { name: name(place), names: vec![address(place), name(place) + domain] };
            let members: Vec<Member> = (0..MAX_HOSTS).map(member).collect();
            Pki::load_or_issue(settings, "prod", &members, None, now).unwrap()
        };
        let write = |settings: &Settings| Some(load(settings, "")).filter(|pki| pki.persist().is_ok()).unwrap();
        let (first, other_leaves) = (write(&rotated), load(&rotated, ".example.net"));
        assert_eq!(first.ca_pem(), other_leaves.ca_pem());
        let copy = |to: &Settings| {
            assert!(Command::new("cp").arg("-a").args([&rotated.dir, &to.dir]).status().unwrap().success())
        };
        copy(&revoked);
        let client = ClientRequest { name: "app".parse().unwrap(), common_name: None, lifetime: None, replace: false };
        pki::issue_client(&revoked, &client, None, now).unwrap();
        pki::revoke(&revoked, &client.name, false, None, now).unwrap();
        let ca = first.ca_pem();
        let trusted = Trusted { files: [sha256(ca)].into(), clients: ca.to_owned(), ..Trusted::default() };
        pki::begin_rotation(&rotated, "prod", &trusted, None, now).unwrap();
        copy(&aborted);
        let mut pkis = HashMap::from([(Folder::First, first), (Folder::Revoked, write(&revoked))]);
        let onwards = [Stage::Trust, Stage::Clients, Stage::Switch, Stage::Drop];
        let ways = [(&rotated, &onwards[..], Folder::Rotated), (&aborted, &[Stage::Abort], Folder::Aborted)];
        for (settings, stages, end) in ways {
            for stage in stages {
                pki::enter_stage(settings, *stage, None, now).unwrap();
                pkis.insert(Folder::Rotating(*stage), write(settings));
            }
            pki::end_rotation(settings).unwrap();
            pkis.insert(end, write(settings));
        }
        Folders { pkis, other_leaves, former_cas: pki::former_cas(&rotated).unwrap() }
    })
}

impl Folder {
    /// Those on the way through a revocation or a rotation.
    pub const ALL: [Self; 7] = [
        Self::First,
        Self::Revoked,
        Self::Rotating(Stage::Trust),
        Self::Rotating(Stage::Clients),
        Self::Rotating(Stage::Switch),
        Self::Rotating(Stage::Drop),
        Self::Rotated,
    ];

    pub fn pki(self, variant: Variant) -> &'static Pki {
        if variant == Variant::Leaves { &folders().other_leaves } else { &folders().pkis[&self] }
    }

    pub fn former_cas(self) -> BTreeSet<String> {
        if matches!(self, Self::First | Self::Revoked) { BTreeSet::new() } else { folders().former_cas.clone() }
    }

    pub fn stage(self) -> Option<Stage> {
        if let Self::Rotating(stage) = self { Some(stage) } else { None }
    }

    pub fn after(self, change: &ChangePki) -> Self {
        match (change, self) {
            // The simulated hosts show no certificates, so none is recorded for a member that leaves.
            (ChangePki::RenewMembers | ChangePki::RevokeMembers(_), _) => self,
            (ChangePki::Enter(stage), _) => Self::Rotating(*stage),
            (ChangePki::Revoke(_), Self::First | Self::Revoked) => Self::Revoked,
            (ChangePki::EndRotation, Self::Rotating(Stage::Abort)) => Self::Aborted,
            (ChangePki::EndRotation, _) => Self::Rotated,
            _ => panic!("the simulation does not know what {change:?} does"),
        }
    }
}
