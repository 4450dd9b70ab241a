//! Decides the version of an inventory that names none.

use semver::Version;

/// What shows the version of a cluster, the best evidence first.
#[derive(Debug, Clone, Default)]
pub struct Evidence {
    /// The version of a restore that is not finished.
    pub restoring: Option<Version>,
    /// The versions of the members, running or not.
    pub members: Vec<Version>,
    /// The active releases, also on hosts that have lost their data.
    pub installed: Vec<Version>,
    /// The versions of the last runs on hosts that have data and no release, as after `destroy`.
    pub recorded: Vec<Version>,
}

impl Evidence {
    /// Whether nothing shows a version, as on new hosts.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.restoring.is_none() && self.members.is_empty() && self.installed.is_empty() && self.recorded.is_empty()
    }
}

/// The release for data of this minor version: `preferred` if it fits, and else the newest one. `None` for an unsupported version.
#[must_use]
pub fn release_for_data(version_of_data: &Version, preferred: &Version) -> Option<Version> {
    if version_of_data.minor == preferred.minor {
        return Some(preferred.clone());
    }
    Some(etcd::version::series(version_of_data)?.newest.clone())
}

/// The version to keep, and a warning if the members differ. Then it is the newest one: that finishes an interrupted upgrade,
/// and takes no member back. Only a new cluster gets the `default`.
#[must_use]
pub fn kept_version(evidence: &Evidence, default: &Version) -> (Version, Option<String>) {
    let Evidence { restoring, members, installed, recorded } = evidence;
    if let Some(version) = restoring {
        return (version.clone(), None);
    }
    let newest =
        [members, installed, recorded].into_iter().find_map(|versions| versions.iter().max()).unwrap_or(default);
    let warning = members.iter().min().filter(|oldest| *oldest != newest).map(|oldest| {
        format!(
            "members run etcd {oldest} to {newest}, and the inventory has no `etcd.version`: {newest} applies to all"
        )
    });
    (newest.clone(), warning)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_version_of_the_cluster() {
        let versions = |text: &str| text.split_whitespace().map(|word| word.parse().unwrap()).collect::<Vec<Version>>();
        for (case, [restoring, members, installed, recorded], want, warns) in [
            ("a first deploy", ["", "", "", ""], "3.6.9", false),
            ("older than the default", ["", "3.5.16 3.5.16", "3.5.16 3.5.16", ""], "3.5.16", false),
            ("newer than the default", ["", "3.7.1", "3.7.1", ""], "3.7.1", false),
            ("an interrupted upgrade", ["", "3.5.9 3.5.16 3.5.9", "", ""], "3.5.16", true),
            ("a host without data has another release", ["", "3.4.30", "3.4.30 3.5.16", ""], "3.4.30", false),
            ("all data is lost", ["", "", "3.4.30", ""], "3.4.30", false),
            ("only the data is left", ["", "", "", "3.5.16"], "3.5.16", false),
            ("an unfinished restore", ["3.5.16", "3.6.9 3.5.16", "", ""], "3.5.16", false),
        ] {
            let evidence = Evidence {
                restoring: versions(restoring).pop(),
                members: versions(members),
                installed: versions(installed),
                recorded: versions(recorded),
            };
            let (version, warning) = kept_version(&evidence, &Version::new(3, 6, 9));
            assert_eq!((version.to_string().as_str(), warning.is_some()), (want, warns), "{case}");
        }
    }
}
