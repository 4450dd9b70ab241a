//! The kind of cluster and of user in a history, and the work that is half done when the fault comes.

use crate::copies::Files;
use crate::random::Random;
use crate::style::{STYLES, Style};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocols {
    Http,
    Both,
    Tls,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Authentication {
    Off,
    Certificates,
    Passwords,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    Ours,
    /// Adopted, but not taken over.
    Adopted,
    TakenOver,
    /// Taken over, until the old tool wrote its unit again.
    Rewritten,
    Layout1,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HalfDone {
    Nothing,
    Upgrade,
    Rotation,
    Revocation,
    Restore,
    MoveToTls,
    TakeOver,
    /// The deploy that follows a takeover, and closes the peer port.
    PeerNames,
}

/// The command whose advice the user follows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Adviser {
    Repair,
    Explain,
}

/// Each version, and the one to which it is upgraded.
const VERSIONS: [(&str, &str); 3] = [("3.5.30", "3.6.14"), ("3.6.14", "3.7.1"), ("3.7.0", "3.7.1")];

#[derive(Debug, Clone, Copy)]
pub struct Combination {
    pub versions: (&'static str, &'static str),
    pub protocols: Protocols,
    pub authentication: Authentication,
    pub origin: Origin,
    pub half_done: HalfDone,
    pub style: Style,
    pub adviser: Adviser,
    pub files: Files,
    pub has_firewall: bool,
}

impl Combination {
    pub fn choose(random: &mut Random) -> Self {
        use HalfDone::{MoveToTls, Nothing, PeerNames, Restore, Revocation, Rotation, TakeOver, Upgrade};
        let mut any = || Self {
            versions: random.pick(&VERSIONS),
            protocols: random.pick(&[Protocols::Http, Protocols::Both, Protocols::Tls]),
            authentication: random.pick(&[
                Authentication::Off,
                Authentication::Certificates,
                Authentication::Passwords,
            ]),
            origin: random.pick(&[
                Origin::Ours,
                Origin::Adopted,
                Origin::TakenOver,
                Origin::Rewritten,
                Origin::Layout1,
            ]),
            half_done: random.pick(&[Nothing, Upgrade, Rotation, Revocation, Restore, MoveToTls, TakeOver, PeerNames]),
            style: random.pick(&STYLES),
            adviser: random.pick(&[Adviser::Repair, Adviser::Explain]),
            files: random.pick(&[
                Files::Current,
                Files::OldCopy,
                Files::NoFolder,
                Files::WrongPassword,
                Files::ExpiredAdmin,
            ]),
            has_firewall: random.percent(50),
        };
        std::iter::repeat_with(&mut any).find(Self::can_exist).expect("it never ends")
    }

    fn can_exist(&self) -> bool {
        let changes_certificates = matches!(self.half_done, HalfDone::Rotation | HalfDone::Revocation);
        let needs_tls = changes_certificates || self.authentication == Authentication::Certificates;
        let has_tls = self.protocols != Protocols::Http;
        // The first release had only TLS, and its certificates change only after the move to the present layout.
        let is_of_first = self.protocols == Protocols::Tls && !changes_certificates;
        let has_files = match self.files {
            Files::Current | Files::OldCopy => true,
            Files::WrongPassword => self.authentication == Authentication::Passwords,
            Files::ExpiredAdmin => has_tls && self.half_done != HalfDone::Rotation,
            // The documented limit: with certificates as the only login, half-done work needs the folder.
            Files::NoFolder if self.authentication == Authentication::Certificates => {
                self.half_done == HalfDone::Nothing && self.origin != Origin::Layout1
            }
            Files::NoFolder => has_tls,
        };
        // Nobody else has a copy of such a young inventory.
        let has_origin = match self.origin {
            Origin::Adopted => {
                matches!(self.half_done, HalfDone::Nothing | HalfDone::Restore | HalfDone::TakeOver)
                    && matches!(self.files, Files::Current | Files::WrongPassword)
            }
            Origin::Rewritten => self.half_done == HalfDone::Nothing && self.files == Files::Current,
            _ => self.half_done != HalfDone::TakeOver,
        };
        let is_open_after_takeover = has_tls && self.origin == Origin::TakenOver && self.files != Files::OldCopy;
        has_files
            && has_origin
            && (has_tls || !needs_tls)
            && (!has_tls || self.half_done != HalfDone::MoveToTls)
            && (is_open_after_takeover || self.half_done != HalfDone::PeerNames)
            && (is_of_first || self.origin != Origin::Layout1)
    }

    /// The inventory's sections, apart from the version and the hosts.
    pub fn sections(&self) -> String {
        let tls = match self.protocols {
            Protocols::Http => "tls: { clients: http, peers: http }\n",
            Protocols::Both => "tls: { clients: both }\n",
            Protocols::Tls => "",
        };
        let has_password = self.authentication == Authentication::Passwords;
        let firewall = match (self.has_firewall, self.protocols) {
            (false, _) => "",
            (true, Protocols::Tls) => "firewall: manage\n",
            (true, _) => "firewall: manage\nclient_networks: [10.20.0.0/16]\n",
        };
        tls.to_owned()
            + firewall
            + if has_password { "auth: { user: root, password: { file: password } }\n" } else { "" }
    }

    fn values(&self) -> [String; 9] {
        let Self { versions, protocols, authentication, origin, half_done, style, adviser, files, has_firewall } = self;
        let values: [&dyn std::fmt::Debug; 9] =
            [versions, protocols, authentication, origin, half_done, style, adviser, files, has_firewall];
        std::array::from_fn(|dimension| format!("{dimension}:{:?}", values[dimension]))
    }
}

/// The last seed of the full tier that has a new pair of values.
pub fn histories_for_all_pairs() -> u64 {
    let mut pairs = std::collections::BTreeSet::new();
    let mut last = 0;
    for seed in 1..=crate::combinations(20_000) {
        let values = Combination::choose(&mut Random::new(seed)).values();
        for one in &values {
            for other in &values {
                if pairs.insert((one.clone(), other.clone())) {
                    last = seed;
                }
            }
        }
    }
    last
}

#[test]
fn the_histories_of_ci_have_all_pairs_of_values() {
    use std::collections::BTreeSet;
    let pairs = |histories: u64| -> BTreeSet<(String, String)> {
        let values: BTreeSet<_> =
            (1..=histories).map(|seed| Combination::choose(&mut Random::new(seed)).values()).collect();
        values
            .into_iter()
            .flat_map(|values| (0..81).map(move |n| (values[n / 9].clone(), values[n % 9].clone())))
            .collect()
    };
    let all = pairs(40_000);
    assert_eq!(all.iter().filter(|(one, other)| one == other).count(), 34, "a value never occurs");
    assert_eq!(pairs(histories_for_all_pairs()), all);
}
