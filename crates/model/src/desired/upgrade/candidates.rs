//! The releases to choose from where the user names none. A mirror may have only those that an earlier etcd-ha chose.

use super::{Choice, OnePass, Runs, route};
use etcd::version::{series, supported};
use semver::Version;

/// Releases of one minor version that all serve the same purpose.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Candidates {
    pub preferred: Version,
    /// What to take if the source lacks the preferred release, the newest first.
    pub fallbacks: Vec<Version>,
}

impl Candidates {
    /// Only the newest known release of a minor version has fallbacks. No fallback takes one of the `members` to an earlier patch.
    #[must_use]
    pub fn new(preferred: Version, members: &[Runs]) -> Self {
        let chosen_before = match series(&preferred) {
            Some(series) if series.newest == preferred => series.chosen_before.as_slice(),
            _ => &[],
        };
        let running = members.iter().map(|member| &member.version);
        let highest_patch = running.filter(|version| version.minor == preferred.minor).max();
        let mut fallbacks = Vec::new();
        for earlier in chosen_before {
            let fallback = highest_patch.unwrap_or(earlier).max(earlier);
            if *fallback < preferred && supported(fallback).is_ok() && !fallbacks.contains(fallback) {
                fallbacks.push(fallback.clone());
            }
        }
        Self { preferred, fallbacks }
    }

    /// What to tell the user if `chosen` is a fallback.
    #[must_use]
    pub fn warning(&self, chosen: &Version) -> Option<String> {
        let preferred = &self.preferred;
        (chosen != preferred).then(|| format!("the release source lacks etcd {preferred}; using {chosen} instead"))
    }
}

/// The candidates for each stopover on the way to `desired` that the user has not named.
#[must_use]
pub fn stopover_candidates(members: &[Runs], desired: &Version, choice: &Choice) -> Vec<Candidates> {
    if matches!(choice.one_pass, Some(OnePass::FixedRelease(_))) {
        return Vec::new();
    }
    // The refusal of `--one-pass` names the stopover to deploy first, which the source should have, too.
    let with_stopovers = Choice { one_pass: None, ..choice.clone() };
    let passes = route(members, desired, &with_stopovers).unwrap_or_default().passes;
    let unnamed = passes.into_iter().filter(|version| version != desired && !choice.via.contains(version));
    unnamed.map(|version| Candidates::new(version, members)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_choice_of_a_released_program_stays_a_candidate() {
        for chosen in ["3.4.45", "3.5.33", "3.5.36", "3.6.14", "3.6.17", "3.7.1", "3.7.4"] {
            let chosen: Version = chosen.parse().unwrap();
            let series = series(&chosen).unwrap();
            let Candidates { preferred, fallbacks } = Candidates::new(series.newest.clone(), &[]);
            assert!(preferred == chosen || fallbacks.contains(&chosen), "{chosen}");
            assert!(fallbacks.iter().rev().is_sorted(), "{fallbacks:?}");
            assert!(series.before_next.iter().all(|before| before.advised <= chosen), "{chosen} is no stopover");
        }
    }

    #[test]
    fn only_unnamed_stopovers_have_fallbacks() {
        let versions = |text: &str| text.split_whitespace().map(|word| word.parse().unwrap()).collect::<Vec<Version>>();
        for (case, members, desired, via, expected) in [
            ("two minor versions in between", "3.4.23", "3.7.1", "", "3.5.33 3.6.14"),
            ("a patch release first", "3.5.16", "3.6.17", "", "3.5.33"),
            ("the user names one", "3.4.23", "3.7.1", "3.5.36", "3.6.14"),
            ("the user names the target", "3.4.23", "3.5.36", "", ""),
            ("interrupted on the way to a fallback", "3.4.23 3.5.33", "3.6.14", "", "3.5.33"),
            ("a member is past the fallback", "3.4.23 3.5.35", "3.6.14", "", "3.5.35"),
            ("a member runs the newest", "3.4.23 3.5.36", "3.6.14", "", ""),
            ("a new cluster", "", "3.7.4", "", ""),
        ] {
            let members: Vec<_> =
                versions(members).into_iter().map(|version| Runs { version, answers: true }).collect();
            let choice = Choice { via: versions(via), ..Choice::default() };
            let stopovers = stopover_candidates(&members, &desired.parse().unwrap(), &choice);
            let fallbacks: Vec<_> = stopovers.into_iter().flat_map(|candidates| candidates.fallbacks).collect();
            assert_eq!(fallbacks, versions(expected), "{case}");
        }
    }
}
