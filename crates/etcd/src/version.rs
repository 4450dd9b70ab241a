//! The versions of etcd that can be run, and their known defects, as listed in `releases.yaml`.

use common::words::ValueProblem;
use semver::Version;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::LazyLock;
use time::{Date, Month};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Releases {
    as_of: YearAndMonth,
    default: Version,
    series: Vec<Series>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct YearAndMonth {
    year: i32,
    /// From 1 to 12.
    month: u8,
}

/// After so many months, etcd probably has releases that the table lacks.
const OLD_AFTER: i32 = 6;

/// The releases of one minor version. `releases.yaml` describes the fields.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Series {
    pub newest: Version,
    pub end_of_life: Option<String>,
    first: Option<Version>,
    #[serde(default)]
    why_first: String,
    pub before_next: Option<BeforeNext>,
    safe_defrag: Option<Version>,
    safe_unattended_defrag: Option<Version>,
    #[serde(default)]
    defects: BTreeMap<Version, String>,
    #[serde(default)]
    never_fixed: Vec<String>,
}

/// The releases that members need before the next minor version.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BeforeNext {
    pub least: Version,
    pub advised: Version,
}

#[expect(clippy::expect_used, reason = "the file is part of the program, and all tests read it")]
static RELEASES: LazyLock<Releases> =
    LazyLock::new(|| serde_saphyr::from_str(include_str!("releases.yaml")).expect("releases.yaml"));

/// All supported minor versions, the oldest first.
#[must_use]
pub fn all_series() -> &'static [Series] {
    &RELEASES.series
}

/// What is known of a minor version. `None` if etcd-ha does not support it.
#[must_use]
pub fn series(version: &Version) -> Option<&'static Series> {
    all_series().iter().find(|series| (series.newest.major, series.newest.minor) == (version.major, version.minor))
}

/// Whether this is one of 3.1 to 3.3. etcd-ha reads such clusters and moves them to later versions, but never installs one.
#[must_use]
pub fn is_old(version: &Version) -> bool {
    version.major == 3 && (1..4).contains(&version.minor)
}

/// Whether its minor version is later than all known ones. etcd-ha reads and backs up such a cluster, but does not change it.
#[must_use]
pub fn is_unknown(version: &Version) -> bool {
    version.major == 3 && version.minor > newest().minor
}

/// The warning for such a version.
#[must_use]
pub fn unknown_warning(version: &Version) -> Option<String> {
    is_unknown(version).then(|| format!(
        "etcd {version} is newer than this etcd-ha, which knows up to 3.{}: results may be incomplete, and changes need a newer etcd-ha",
        newest().minor))
}

/// The version whose options apply: the newest known one for an unknown version.
#[must_use]
pub fn for_options(version: &Version) -> Version {
    if is_unknown(version) { newest() } else { version.clone() }
}

fn newest() -> Version {
    all_series().last().map_or_else(recommended, |series| series.newest.clone())
}

/// The newest known release of the oldest supported minor version.
#[must_use]
pub fn oldest() -> Version {
    all_series().first().map_or_else(recommended, |series| series.newest.clone())
}

/// The month up to which the releases are known.
#[must_use]
pub fn known_until() -> String {
    let YearAndMonth { year, month } = RELEASES.as_of;
    format!("{} {year}", Month::December.nth_next(month))
}

/// The warning for a table that is six months old.
#[must_use]
pub fn age_warning(today: Date) -> Option<String> {
    let YearAndMonth { year, month } = RELEASES.as_of;
    let months = (today.year() - year) * 12 + i32::from(u8::from(today.month())) - i32::from(month);
    (months >= OLD_AFTER).then(|| format!(
        "this etcd-ha knows the releases and defects of etcd only up to {}, {months} months ago; get a newer etcd-ha, or set \
         `etcd.version` to the newest patch release", known_until()))
}

/// The version for a new cluster whose inventory names none, and for new inventories.
#[must_use]
pub fn recommended() -> Version {
    RELEASES.default.clone()
}

/// Whether a restore by this release can bump the revision (changelogs of 3.4 and 3.5).
#[must_use]
pub fn can_bump_revision(version: &Version) -> bool {
    matches!((version.minor, version.patch), (4, 27..) | (5, 10..) | (6.., _))
}

/// Whether authentication also covers the member list and the renewal of leases (notes on Patroni 4.1.1).
#[must_use]
pub fn wants_login_for_leases(version: &Version) -> bool {
    matches!((version.minor, version.patch), (4, 42..) | (5, 28..) | (6, 9..) | (7.., _))
}

/// What users of Patroni have to know about this release (Patroni's notes on 4.1.1).
#[must_use]
pub fn patroni_warning(version: &Version) -> Option<String> {
    wants_login_for_leases(version).then(|| {
        format!(
            "with authentication, etcd {version} needs Patroni 4.1.1 or later; an older Patroni can lose its primary when a member restarts"
        )
    })
}

/// What users of Patroni have to know before a member goes from the `running` version to `target`.
#[must_use]
pub fn list_patroni_upgrade_warnings(running: &Version, target: &Version) -> Vec<String> {
    /// From this version on, the HTTP gateway's errors lack the field in which Patroni looks for "authentication is not enabled".
    const NEW_GATEWAY_ERRORS: Version = Version::new(3, 6, 0);
    let mut warnings = Vec::new();
    if !wants_login_for_leases(running) {
        warnings.extend(patroni_warning(target));
    }
    if *running < NEW_GATEWAY_ERRORS && *target >= NEW_GATEWAY_ERRORS {
        warnings.push(
            "if etcd's authentication is off, first remove `username` and `password` from Patroni's `etcd3` section: with them, \
             Patroni 4.1.0 and earlier can hang on etcd 3.6 and later"
                .to_owned(),
        );
    }
    warnings
}

/// Checks that etcd-ha supports a version.
///
/// # Errors
/// The reason why it does not, and what to run instead.
pub fn supported(version: &Version) -> Result<(), ValueProblem> {
    if !version.pre.is_empty() || !version.build.is_empty() {
        let release = Version::new(version.major, version.minor, version.patch);
        return Err(ValueProblem::new(format!("etcd {version} is not a release"))
            .help(format!("write a release, for example `{release}`")));
    }
    let Some(series) = series(version) else {
        let newest = all_series().iter().map(|series| &series.newest);
        let minors: Vec<String> = newest.clone().map(|newest| format!("{}.{}", newest.major, newest.minor)).collect();
        let releases: Vec<String> = newest.map(Version::to_string).collect();
        return Err(ValueProblem::new(format!("etcd {version} is not supported")).help(format!(
            "supported are {}; newest known: {}",
            minors.join(", "),
            releases.join(", ")
        )));
    };
    if series.first.as_ref().is_some_and(|first| version < first) {
        return Err(ValueProblem::new(format!("etcd {version} must not be run"))
            .help(format!("{}; use {}", series.why_first, series.newest)));
    }
    Ok(())
}

/// A known defect of a release.
pub struct Defect {
    /// The first release of the same minor version without the defect. `None` if there will be no such release.
    fixed: Option<&'static Version>,
    pub effect: &'static str,
}

impl fmt::Display for Defect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.fixed {
            Some(fixed) => write!(f, "{} (fixed in {fixed})", self.effect),
            None => write!(f, "{} (fixed only in later minor versions)", self.effect),
        }
    }
}

/// The known defects of a supported version.
pub fn defects(version: &Version) -> impl Iterator<Item = Defect> {
    let mut defects = Vec::new();
    if let Some(series) = series(version) {
        for (fixed, effect) in series.defects.iter().filter(|(fixed, _)| version < *fixed) {
            defects.push(Defect { fixed: Some(fixed), effect });
        }
        defects.extend(series.never_fixed.iter().map(|effect| Defect { fixed: None, effect }));
    }
    defects.into_iter()
}

/// Finds the nearest release without known defects: the newest one of the same minor version, or else of a later one.
fn find_release_without_defects(version: &Version) -> Option<&'static Version> {
    let is_fit = |series: &&Series| series.newest.minor >= version.minor && series.never_fixed.is_empty();
    Some(&all_series().iter().find(is_fit)?.newest)
}

/// Whether a crash during a defragmentation can corrupt the data. The versions before 3.4 never got the fix.
#[must_use]
pub fn defragments_unsafely(version: &Version) -> bool {
    let first_safe = series(version).and_then(|series| series.safe_defrag.as_ref());
    is_old(version) || first_safe.is_some_and(|first_safe| version < first_safe)
}

/// For each minor version that has such a limit, the first release whose members may defragment themselves.
pub fn list_first_with_safe_unattended_defrag() -> impl Iterator<Item = &'static Version> {
    all_series().iter().filter_map(|series| series.safe_unattended_defrag.as_ref().max(series.safe_defrag.as_ref()))
}

/// The known defects of a supported version: a heading, and a line for each.
#[must_use]
pub fn warning(version: &Version) -> Option<String> {
    let newest = find_release_without_defects(version)?;
    let lines: String = defects(version).map(|defect| format!("\n{defect}")).collect();
    (!lines.is_empty()).then(|| format!("etcd {version} has known defects; use {newest}{lines}"))
}

/// One line that says that a supported version has known defects.
#[must_use]
pub fn short_warning(version: &Version) -> Option<String> {
    let newest = find_release_without_defects(version)?;
    defects(version).next()?;
    Some(format!("etcd {version} has known defects; use {newest} (`etcd-ha check` lists them)"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn supported_versions() {
        let unknown = "supported are 3.4, 3.5, 3.6, 3.7; newest known: 3.4.45, 3.5.37, 3.6.18, 3.7.5";
        let corrupting = "3.5.0 to 3.5.2 can corrupt data when a member is killed under load; use 3.5.37";
        for version in ["3.4.0", "3.4.23", "3.5.3", "3.5.16", "3.5.99", "3.6.0", "3.7.1"] {
            assert_eq!(supported(&version.parse().unwrap()), Ok(()), "{version}");
        }
        for (version, problem, help) in [
            ("3.5.0", "must not be run", corrupting),
            ("3.5.2", "must not be run", corrupting),
            ("3.3.27", "is not supported", unknown),
            ("3.8.0", "is not supported", unknown),
            ("2.4.0", "is not supported", unknown),
            ("4.4.0", "is not supported", unknown),
            ("3.6.0-rc.1", "is not a release", "write a release, for example `3.6.0`"),
            ("3.5.16+deb", "is not a release", "write a release, for example `3.5.16`"),
        ] {
            let expected = ValueProblem::new(format!("etcd {version} {problem}")).help(help);
            assert_eq!(supported(&version.parse().unwrap()), Err(expected), "{version}");
        }
    }

    #[test]
    fn recommended_version_is_the_newest_of_its_series() {
        assert!(all_series().iter().any(|series| series.newest == recommended()));
    }

    #[test]
    fn new_inventories_get_one_of_the_two_maintained_series() {
        assert!(all_series().iter().rev().take(2).any(|series| series.newest == recommended()));
    }

    #[test]
    fn the_table_is_old_after_six_months() {
        let YearAndMonth { year, month } = RELEASES.as_of;
        let made = Date::from_calendar_date(year, month.try_into().unwrap(), 15).unwrap();
        let after = |months: i64| age_warning(made + time::Duration::days(30 * months));
        assert_eq!([-12, 0, 5].map(after), [None, None, None]);
        assert!(after(6).unwrap().contains(&format!("up to {} {year}, 6 months ago", made.month())));
        assert!(after(14).unwrap().contains("14 months ago"));
    }

    #[test]
    fn known_defects() {
        assert_eq!(
            warning(&Version::new(3, 6, 15)).unwrap(),
            "etcd 3.6.15 has known defects; use 3.6.18\n\
             hashing can race with a received snapshot (fixed in 3.6.16)\n\
             the option `--force-new-cluster` can ruin a member (fixed in 3.6.17)\n\
             a permission for one key also opens all later keys, and a power cut after a defragmentation can lose writes \
             (fixed in 3.6.18)"
        );
        assert_eq!(short_warning(&Version::new(3, 6, 14)).unwrap().lines().count(), 1);
        assert_eq!(short_warning(&Version::new(3, 6, 18)), None);
        for (version, count) in
            [("3.4.21", 7), ("3.4.23", 6), ("3.5.3", 12), ("3.5.16", 10), ("3.5.32", 4), ("3.6.4", 8), ("3.7.0", 4)]
        {
            assert_eq!(defects(&version.parse().unwrap()).count(), count, "{version}");
        }
    }

    #[test]
    fn newest_releases_are_supported_and_have_no_known_defect_before_their_end_of_life() {
        for Series { newest, end_of_life, .. } in all_series() {
            assert_eq!((warning(newest).is_some(), supported(newest)), (end_of_life.is_some(), Ok(())), "{newest}");
        }
    }

    #[test]
    fn the_last_release_of_3_4_points_to_the_next_minor_version() {
        let warning = warning(&Version::new(3, 4, 45)).unwrap();
        assert!(warning.starts_with("etcd 3.4.45 has known defects; use 3.5.37\n"), "{warning}");
        assert!(warning.ends_with("can lose writes (fixed only in later minor versions)"), "{warning}");
    }

    #[test]
    fn the_table_says_which_releases_defragment_unsafely() {
        let is_unsafe = |version: &str| defragments_unsafely(&version.parse().unwrap());
        assert_eq!(["3.3.27", "3.4.3", "3.4.21", "3.5.0", "3.5.5"].map(is_unsafe), [true; 5]);
        assert_eq!(["3.4.22", "3.5.6", "3.6.0"].map(is_unsafe), [false; 3]);
    }

    #[test]
    fn the_nightly_jobs_cover_the_series_that_is_deployed_by_default() {
        let workflow = include_str!("../../../.github/workflows/nightly.yml");
        let version = recommended();
        assert!(workflow.contains(&format!("\"{}.{}\"", version.major, version.minor)), "{version}");
    }

    #[test]
    fn patroni_gets_a_warning_for_each_change_that_an_upgrade_brings() {
        for (running, target, warns_of_leases, warns_of_password) in [
            ("3.5.33", "3.6.14", false, true),
            ("3.4.23", "3.7.1", true, true),
            ("3.5.16", "3.5.33", true, false),
            ("3.6.14", "3.7.1", false, false),
            ("3.6.14", "3.5.33", false, false),
        ] {
            let text = list_patroni_upgrade_warnings(&running.parse().unwrap(), &target.parse().unwrap()).concat();
            assert_eq!(text.contains("needs Patroni 4.1.1"), warns_of_leases, "{running} to {target}");
            assert_eq!(text.contains("remove `username`"), warns_of_password, "{running} to {target}");
        }
    }
}
