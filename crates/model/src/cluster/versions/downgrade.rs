//! The downgrade procedure of etcd 3.6 and later.
//!
//! The cluster agrees on the previous minor version. It then stops using newer features, its members convert their
//! data, and each of them can be restarted with the earlier binary. etcd ends the procedure once all members run that
//! (<https://etcd.io/docs/v3.6/downgrades/downgrade_3_6/>).

use crate::cluster::health::ClusterHealth;
use semver::Version;

/// The next step before members are restarted with another version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Due {
    Nothing,
    /// Enable a downgrade.
    Enable {
        /// The latest version that a member runs.
        from: Version,
    },
    /// Cancel the downgrade to this version, since the members stay above it.
    Cancel {
        /// The version on which the cluster has agreed.
        target: Version,
    },
    /// Wait until a member's data has the earlier format.
    Wait(String),
}

/// The next step towards `desired`. `agreed` is the cluster version, if it is known.
#[must_use]
pub fn due(cluster: &ClusterHealth, agreed: Option<&Version>, desired: &Version) -> Due {
    let target = cluster.reports().find_map(|(_, report)| report.status.downgrade.clone());
    let runs = cluster.reports().filter_map(|(_, report)| report.status.version.parse::<Version>().ok());
    let Some(highest) = runs.max().filter(|highest| later(highest, desired)) else {
        return match target {
            Some(target) if later(desired, &target) => Due::Cancel { target },
            _ => Due::Nothing,
        };
    };
    let begun = target.is_some_and(|target| !later(&target, desired) && !later(desired, &target));
    match agreed {
        _ if begun => settled(cluster, desired),
        // A member already runs the desired version, so the cluster version is no higher: an interrupted upgrade is
        // undone, or a downgrade is under way.
        Some(agreed) if !later(agreed, desired) => settled(cluster, desired),
        _ => Due::Enable { from: highest },
    }
}

/// Whether the data of all members that answer has the format of `desired`.
#[must_use]
pub fn settled(cluster: &ClusterHealth, desired: &Version) -> Due {
    let ahead = cluster.reports().find_map(|(probe, report)| {
        let storage = report.status.storage.as_ref().filter(|storage| later(storage, desired))?;
        Some(format!(
            "member `{}` has its data in the format of {}.{}, not of {}.{} yet",
            probe.host, storage.major, storage.minor, desired.major, desired.minor
        ))
    });
    ahead.map_or(Due::Nothing, Due::Wait)
}

/// Whether `one` has a later minor version than `other`.
fn later(one: &Version, other: &Version) -> bool {
    (one.major, one.minor) > (other.major, other.minor)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::testing::State::*;
    use crate::cluster::testing::probes;

    /// Members as text, such as `3.6.14/3.6>3.5`: the version, the format of the data after `/`, and the target of an
    /// enabled downgrade after `>`. `-` is a member that does not answer.
    fn cluster(text: &str) -> ClusterHealth {
        let mut probes = probes(&[Leads, Follows, Follows]);
        for (probe, word) in probes.iter_mut().zip(text.split_whitespace()) {
            if word == "-" {
                probe.report = Err(etcd::api::CallError::Tcp("refused".to_owned()));
                continue;
            }
            let (word, downgrade) = word.split_once('>').map_or((word, None), |(word, to)| (word, Some(to)));
            let (version, storage) = word.split_once('/').map_or((word, None), |(word, format)| (word, Some(format)));
            let status = &mut probe.report.as_mut().unwrap().status;
            let minor = |text: &str| format!("{text}.0").parse().unwrap();
            status.version = version.to_owned();
            (status.storage, status.downgrade) = (storage.map(minor), downgrade.map(minor));
        }
        ClusterHealth::assess(probes)
    }

    #[test]
    fn what_is_due() {
        let ahead = "wait: member `node03` has its data in the format of 3.6, not of 3.5 yet";
        for (what, members, agreed, desired, want) in [
            ("as desired", "3.6.14/3.6 3.6.14/3.6 3.6.14/3.6", "3.6.0", "3.6.14", "nothing"),
            ("a patch down", "3.6.14/3.6 3.6.14/3.6 3.6.14/3.6", "3.6.0", "3.6.11", "nothing"),
            ("up", "3.5.33 3.5.33 3.5.33", "3.5.0", "3.6.14", "nothing"),
            ("down", "3.6.14/3.6 3.6.14/3.6 3.6.14/3.6", "3.6.0", "3.5.33", "enable from 3.6.14"),
            (
                "down, and etcd does not report the format",
                "3.6.14 3.6.14 3.6.14",
                "3.6.0",
                "3.5.33",
                "enable from 3.6.14",
            ),
            ("down, and the cluster version is unknown", "3.6.14 3.6.14 -", "", "3.5.33", "enable from 3.6.14"),
            (
                "just enabled",
                "3.6.14/3.6>3.5 3.6.14/3.6>3.5 3.6.14/3.6>3.5",
                "3.6.0",
                "3.5.33",
                "wait: member `node01` has its data in the format of 3.6, not of 3.5 yet",
            ),
            ("one is behind", "3.6.14/3.5>3.5 3.6.14/3.5>3.5 3.6.14/3.6>3.5", "3.5.0", "3.5.33", ahead),
            ("enabled", "3.6.14/3.5>3.5 3.6.14/3.5>3.5 3.6.14/3.5>3.5", "3.5.0", "3.5.33", "nothing"),
            ("under way", "3.5.33 3.6.14/3.5>3.5 3.6.14/3.5>3.5", "3.5.0", "3.5.33", "nothing"),
            ("under way, and one is behind", "3.5.33 3.6.14/3.5>3.5 3.6.14/3.6>3.5", "3.5.0", "3.5.33", ahead),
            ("an upgrade that is rolled back", "3.6.14 3.5.33 3.5.33", "3.5.0", "3.5.33", "nothing"),
            (
                "a downgrade that is no longer desired",
                "3.6.14/3.5>3.5 3.6.14/3.5>3.5 3.6.14/3.5>3.5",
                "3.5.0",
                "3.6.14",
                "cancel 3.5.0",
            ),
            (
                "the same while it is under way",
                "3.5.33 3.6.14/3.5>3.5 3.6.14/3.5>3.5",
                "3.5.0",
                "3.6.14",
                "cancel 3.5.0",
            ),
            ("done, but etcd has not ended it yet", "3.5.33>3.5 3.5.33 3.5.33", "3.5.0", "3.5.33", "nothing"),
            ("no member answers", "- - -", "", "3.5.33", "nothing"),
        ] {
            let got = match due(&cluster(members), agreed.parse().ok().as_ref(), &desired.parse().unwrap()) {
                Due::Nothing => "nothing".to_owned(),
                Due::Enable { from } => format!("enable from {from}"),
                Due::Cancel { target } => format!("cancel {target}"),
                Due::Wait(reason) => format!("wait: {reason}"),
            };
            assert_eq!(got, want, "{what}");
        }
    }
}
