//! The version of a cluster that something else has set up. A repair or a takeover keeps it.
//!
//! The programs on the hosts do not tell that version: a user may have replaced one, or begun an upgrade by hand.

use crate::cluster::{Cluster, member_version};
use crate::desired::kept_version::release_for_data;
use crate::desired::upgrade::Runs;
use crate::inventory::Host;
use etcd::version;
use semver::Version;
use std::cmp::Reverse;

/// The release that keeps the cluster's minor version, and changes the fewest members. `agreed` is etcd's cluster version, from a
/// member or from its data. `None` if there are no members, or one is down and no program fits the data.
#[must_use]
pub fn prevailing_version(members: &[Runs], agreed: Option<&Version>) -> Option<Version> {
    let lowest_running = members.iter().filter(|member| member.answers).map(|member| member.version.minor).min();
    // Until all members of a new cluster have answered, the cluster version is 3.0.
    let agreed = agreed.filter(|agreed| version::series(agreed).is_some());
    let has_program = |minor: u64| members.iter().any(|member| member.version.minor == minor);
    let minor = match agreed {
        Some(agreed) if members.iter().any(|member| !member.answers) || has_program(agreed.minor) => Some(agreed.minor),
        _ => lowest_running,
    };
    let count = |version: &Version| members.iter().filter(|member| member.version == *version).count();
    members
        .iter()
        .filter(|member| minor.is_none_or(|minor| member.version.minor == minor))
        .max_by_key(|member| (member.answers, count(&member.version), Reverse(&member.version)))
        .map(|member| member.version.clone())
}

impl Cluster<'_> {
    /// The version of the host's member or, if that has lost its data, of the program that another unit would start.
    #[must_use]
    pub fn program_version(&self, host: &Host) -> Option<Runs> {
        let facts = self.node(host).facts().required().ok();
        member_version(&host.name, self.members.as_deref(), facts)
            .or_else(|| Some(Runs { version: facts?.service.started.as_ref()?.version.clone()?, answers: false }))
    }

    /// The release with which the members are taken over. `None` if all of them are ours, or run a version before 3.4.
    #[must_use]
    pub fn found_version(&self) -> Option<Version> {
        if !self.observed().any(|(_, facts)| facts.awaits_takeover()) {
            return None;
        }
        let members: Vec<Runs> = self.inventory.hosts.iter().filter_map(|host| self.program_version(host)).collect();
        let unusable = match prevailing_version(&members, self.agreed_version.as_ref()) {
            Some(runs) if version::supported(&runs).is_ok() => return Some(runs),
            Some(runs) => runs,
            None => self.agreed_version.clone()?,
        };
        release_for_data(&unusable, &self.inventory.version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stray_program_does_not_decide_the_version() {
        // A member with `-` does not run.
        for (case, members, agreed, want) in [
            ("a newer program fails", "-3.7.4 3.6.17 3.6.17", "", "3.6.17"),
            ("an older program fails", "-3.5.16 3.6.17 3.6.17", "3.6.0", "3.6.17"),
            ("most programs were replaced", "-3.6.15 -3.6.15 3.6.17", "", "3.6.17"),
            ("an upgrade is half done", "3.7.4 3.7.4 3.6.17", "", "3.6.17"),
            ("its last member is down", "3.7.4 3.7.4 -3.6.17", "3.6.0", "3.6.17"),
            ("its last member has the new program", "3.7.4 3.7.4 -3.7.4", "3.6.0", ""),
            ("it has just ended", "3.7.4 3.7.4 3.7.4", "3.6.0", "3.7.4"),
            ("one runs an earlier patch", "3.6.5 3.6.17 3.6.17", "", "3.6.17"),
            ("all are down", "-3.5.16 -3.6.17 -3.6.17", "", "3.6.17"),
            ("the data outvotes the programs", "-3.7.4 -3.7.4 -3.6.17", "3.6.0", "3.6.17"),
            ("no program fits the data", "-3.7.4", "3.6.0", ""),
            ("the members never agreed", "-3.6.17", "3.0.0", "3.6.17"),
        ] {
            let runs = |word: &str| Runs {
                version: word.trim_start_matches('-').parse().unwrap(),
                answers: !word.starts_with('-'),
            };
            let members: Vec<Runs> = members.split(' ').map(runs).collect();
            assert_eq!(prevailing_version(&members, agreed.parse().ok().as_ref()), want.parse().ok(), "{case}");
        }
    }
}
