//! The versions to which a cluster can go, with reasons.

use super::{Choice, Runs, route};
use common::words::ValueProblem;
use etcd::version::{all_series, defects, series};
use semver::Version;
use std::collections::BTreeSet;

/// A version to which the members can go.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    pub version: Version,
    /// The stopovers, or why the members cannot go there.
    pub stopovers: Result<Vec<Version>, ValueProblem>,
    /// The reasons to go there, a clause each.
    pub reasons: Vec<String>,
}

/// The newest release of each minor version from the members' one on. `published` has releases that may be newer than those that
/// etcd-ha knows. Empty if all members run the newest release, or no version is known.
#[must_use]
pub fn targets(members: &[Runs], published: &[Version], choice: &Choice) -> Vec<Target> {
    let Some(lowest) = members.iter().map(|member| &member.version).min() else { return Vec::new() };
    let newest = all_series().iter().map(|series| {
        let same = |version: &&Version| (version.major, version.minor) == (series.newest.major, series.newest.minor);
        published.iter().filter(same).max().map_or(&series.newest, |published| published.max(&series.newest))
    });
    let last = newest.clone().max();
    let later = newest.filter(|version| *version > lowest);
    let target = |version: &Version| Target {
        stopovers: route(members, version, choice).map(|mut route| {
            route.passes.pop();
            route.passes
        }),
        reasons: reasons(lowest, version, last == Some(version)),
        version: version.clone(),
    };
    later.map(target).collect()
}

fn reasons(from: &Version, to: &Version, is_last: bool) -> Vec<String> {
    let remaining: BTreeSet<&str> = defects(to).map(|defect| defect.effect).collect();
    let fixed = defects(from).filter(|defect| !remaining.contains(defect.effect)).count();
    let ended = series(from).and_then(|series| series.end_of_life.as_ref()).filter(|_| to.minor > from.minor);
    let defects = match fixed {
        0 => None,
        1 => Some("fixes a known defect".to_owned()),
        _ => Some(format!("fixes {fixed} known defects")),
    };
    let ended = ended.map(|ended| format!("{}.{} gets no fixes after {ended}", from.major, from.minor));
    let last = is_last.then(|| "the newest minor version".to_owned());
    [defects, ended, last].into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::desired::upgrade::OnePass;

    fn lines(from: &[&str], published: &[&str], choice: &Choice) -> Vec<String> {
        let version = |text: &&str| text.parse::<Version>().unwrap();
        let members: Vec<Runs> = from.iter().map(|from| Runs { version: version(from), answers: true }).collect();
        let targets = targets(&members, &published.iter().map(version).collect::<Vec<_>>(), choice);
        let line = |Target { version, stopovers, reasons }: Target| match stopovers {
            Ok(stopovers) => {
                let stopovers: String = stopovers.iter().map(|stop| format!("{stop} ")).collect();
                format!("{stopovers}{version}: {}", reasons.join(", "))
            }
            Err(finding) => format!("{version}: {}", finding.message),
        };
        targets.into_iter().map(line).collect()
    }

    #[test]
    fn each_minor_version_is_offered_with_stopovers_and_reasons() {
        let free = Choice::default();
        let last = "the newest minor version";
        for (from, published, want) in [
            (&["3.7.5"][..], &[][..], vec![]),
            (&[], &[], vec![]),
            (&["3.7.5"], &["3.7.7", "3.7.6", "3.6.18", "3.8.0"], vec![format!("3.7.7: {last}")]),
            (
                &["3.4.45"],
                &[],
                vec![
                    "3.5.37: fixes 3 known defects, 3.4 gets no fixes after June 2026".to_owned(),
                    "3.5.37 3.6.18: fixes 3 known defects, 3.4 gets no fixes after June 2026".to_owned(),
                    format!("3.5.37 3.6.18 3.7.5: fixes 3 known defects, 3.4 gets no fixes after June 2026, {last}"),
                ],
            ),
            (
                &["3.5.37", "3.5.35"],
                &["3.6.20"],
                vec![
                    "3.5.37: fixes 2 known defects".to_owned(),
                    "3.6.20: fixes 2 known defects".to_owned(),
                    format!("3.6.18 3.7.5: fixes 2 known defects, {last}"),
                ],
            ),
        ] {
            assert_eq!(lines(from, published, &free), want, "{from:?} {published:?}");
        }
        let fixed = Choice { one_pass: Some(OnePass::FixedRelease("release.archive")), ..free };
        let why = "the upgrade from etcd 3.5.37 to 3.7.5 takes more than one pass, with 3.6.18 in between";
        assert_eq!(lines(&["3.5.37"], &[], &fixed), ["3.6.18: ".to_owned(), format!("3.7.5: {why}")]);
    }
}
