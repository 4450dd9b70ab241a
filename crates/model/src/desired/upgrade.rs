//! Finds the upgrade path: the versions that all members have to run, one minor version after the other.
//!
//! etcd supports two minor versions side by side only during an upgrade from one to the next
//! (<https://etcd.io/docs/v3.5/upgrades/upgrading-etcd/>). The cluster version rises once all members run the new one,
//! and etcd does not start below it. From 3.6 on the cluster can agree on a downgrade first ([`super::downgrade`]).

mod targets;

use common::words::ValueProblem;
use etcd::version::{BeforeNext, series};
use semver::Version;
pub use targets::{Target, targets};

/// The first minor version whose clusters can agree on a downgrade
/// (<https://etcd.io/docs/v3.6/downgrades/downgrade_3_6/>).
pub const DOWNGRADES_FROM: u64 = 6;

/// The releases that a minor version needs before an upgrade to the next one.
fn before(minor: u64) -> Option<&'static BeforeNext> {
    series(&Version::new(3, minor, 0))?.before_next.as_ref()
}

/// The newest known release of a minor version.
fn newest(minor: u64) -> Version {
    let first = Version::new(3, minor, 0);
    series(&first).map_or(first, |series| series.newest.clone())
}

/// A member's version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Runs {
    /// Its current version or, if it does not answer, the version of its active release.
    pub version: Version,
    /// Whether the member answered, so that its version counts for the cluster version.
    pub answers: bool,
}

/// The user's choices.
#[derive(Debug, Clone, Default)]
pub struct Choice {
    /// The stopovers, at most one per minor version. The default is the newest known patch.
    pub via: Vec<Version>,
    /// Why no stopovers are allowed.
    pub one_pass: Option<OnePass>,
    /// Whether members may go down to an earlier patch release, or to an earlier minor version by etcd's downgrade
    /// procedure.
    pub downgrade: bool,
    /// Whether the command line names the version, and not only the inventory.
    pub is_requested: bool,
}

/// Why the upgrade has to take one pass.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OnePass {
    /// The user requested it.
    Asked,
    /// The release has the binaries of one version only. Contains the inventory's key.
    FixedRelease(&'static str),
}

/// The upgrade path.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Route {
    /// The versions to deploy to all members, one after the other. The last one is the desired version.
    pub passes: Vec<Version>,
    /// Warnings, one sentence each.
    pub warnings: Vec<String>,
}

/// The upgrade path from the versions of the members to `desired`. `members` need not contain those with an unknown
/// version: they have no data, or are checked again before their restart.
///
/// # Errors
/// There is no path. Says what to do instead.
pub fn route(members: &[Runs], desired: &Version, choice: &Choice) -> Result<Route, ValueProblem> {
    let mut route = Route::default();
    let versions = || members.iter().map(|member| &member.version);
    let (Some(lowest), Some(highest)) = (versions().min(), versions().max()) else {
        route.passes.push(desired.clone());
        return Ok(route);
    };
    let answering: Vec<Version> =
        members.iter().filter(|member| member.answers).map(|member| member.version.clone()).collect();
    if minors_up(lowest, highest).is_none_or(|minors| minors > 1) {
        let message = format!("the members run etcd {lowest} and {highest}, which do not form one cluster");
        return Err(ValueProblem::new(message).help("bring them to one version by hand first"));
    }
    if let Some(finding) = down(highest, desired, &answering, choice.downgrade, "the members run") {
        return Err(finding);
    }
    if let Some(finding) = older_patch(highest, desired, &answering).filter(|_| !choice.downgrade) {
        return Err(finding);
    }
    if highest > desired && !choice.downgrade {
        route.warnings.push(format!(
            "an upgrade to etcd {highest} was interrupted, and the inventory has {desired}: all members go back to it; \
             `etcd-ha upgrade {highest}` goes on instead"
        ));
    }
    let under_way = lowest.minor < highest.minor;
    if desired.minor > lowest.minor
        && let Some(before) = before(lowest.minor)
        && *lowest < before.advised
    {
        let next = lowest.minor + 1;
        let stop = stopover(lowest.minor, highest, choice)?;
        if under_way && *lowest < before.least {
            let message = format!(
                "members run etcd {lowest} beside {highest}, and 3.{next} requires that all of them run {} first",
                before.least
            );
            let help = format!("deploy {stop} first: while one member runs 3.{}, all can go back to it", lowest.minor);
            return Err(ValueProblem::new(message).help(help));
        }
        let must = *lowest < before.least;
        if !under_way && stop > *lowest && (must || choice.one_pass.is_none()) {
            route.passes.push(stop);
        }
    }
    for minor in lowest.minor + 1..desired.minor {
        route.passes.push(stopover(minor, highest, choice)?);
    }
    route.passes.push(desired.clone());
    let from = std::iter::once(lowest).chain(&route.passes);
    route.warnings.extend(from.zip(&route.passes).filter_map(|(from, to)| departure(from, to)));
    if let Some(why) = &choice.one_pass
        && let [first, _, ..] = &route.passes[..]
    {
        return Err(more_than_one_pass(lowest, desired, first, why));
    }
    Ok(route)
}

/// The stopover in a minor version.
fn stopover(minor: u64, highest: &Version, choice: &Choice) -> Result<Version, ValueProblem> {
    let Some(via) = choice.via.iter().find(|via| via.minor == minor) else {
        // Keep a later patch that the members already run.
        return Ok(if highest.minor == minor { newest(minor).max(highest.clone()) } else { newest(minor) });
    };
    match before(minor) {
        Some(BeforeNext { least, advised }) if via < least => {
            let message = format!("etcd {via} is no intermediate version on the way to 3.{}", minor + 1);
            let help = format!("choose {least} or later; etcd advises {advised} or later");
            Err(ValueProblem::new(message).help(help))
        }
        _ => Ok(via.clone()),
    }
}

/// etcd's advice about the patch release from which an upgrade starts.
fn departure(from: &Version, to: &Version) -> Option<String> {
    let advised = &before(from.minor).filter(|before| to.minor > from.minor && *from < before.advised)?.advised;
    Some(format!("etcd advises {advised} or later before 3.{}; the members go there from {from}", to.minor))
}

fn more_than_one_pass(lowest: &Version, desired: &Version, stop: &Version, why: &OnePass) -> ValueProblem {
    let message =
        format!("the upgrade from etcd {lowest} to {desired} takes more than one pass, with {stop} in between");
    ValueProblem::new(message).help(match why {
        OnePass::Asked => format!("deploy {stop} first, or leave `--one-pass` out"),
        OnePass::FixedRelease(key) => {
            format!(
                "deploy {stop} first: `{key}` has the binaries of one version, and a mirror (`release.url`) has all"
            )
        }
    })
}

/// Checks the user's stopovers before the members are asked.
///
/// # Errors
/// A stopover is not on the path to `desired`.
pub fn check_stopovers(via: &[Version], desired: &Version) -> Result<(), ValueProblem> {
    for (index, stop) in via.iter().enumerate() {
        if stop.minor >= desired.minor {
            let message = format!("etcd {stop} is no intermediate version on the way to {desired}");
            return Err(
                ValueProblem::new(message).help("an intermediate version is a release of an earlier minor version")
            );
        }
        if let Some(other) = via[..index].iter().find(|other| other.minor == stop.minor) {
            let message = format!("etcd {other} and {stop} are intermediate releases of the same minor version");
            return Err(ValueProblem::new(message).help("one patch release of each minor version is enough"));
        }
    }
    Ok(())
}

/// Why a member must not be restarted with `to` instead of `from`. `answering` has the versions of all members that
/// answer, and `downgrade` says whether etcd's downgrade procedure may be used. This is the last check before a
/// restart.
#[must_use]
pub fn unreachable(from: &Version, to: &Version, answering: &[Version], downgrade: bool) -> Option<ValueProblem> {
    if let Some(finding) = down(from, to, answering, downgrade, "its member runs") {
        return Some(finding);
    }
    let too_far = minors_up(from, to).is_some_and(|minors| minors > 1);
    if too_far || from.major != to.major {
        let message = format!("its member runs etcd {from}; {to} is more than one minor version away");
        let help = format!("deploy {} first: etcd upgrades one minor version at a time", newest(from.minor + 1));
        return Some(ValueProblem::new(message).help(help));
    }
    let least = &before(from.minor).filter(|before| to.minor > from.minor && *from < before.least)?.least;
    let message = format!("its member runs etcd {from}; before {to} it has to run {least} or later");
    Some(ValueProblem::new(message).help(format!("deploy {} first", newest(from.minor))))
}

/// The number of minor versions from `from` up to `to`. `None` if `to` is lower, or has another major version.
fn minors_up(from: &Version, to: &Version) -> Option<u64> {
    (from.major == to.major).then(|| to.minor.checked_sub(from.minor))?
}

/// Why members cannot go down from `from` to `to`.
///
/// While one member runs the lower minor version, the cluster version stays there, and all members can go back. This
/// makes it possible to undo an interrupted upgrade.
fn down(from: &Version, to: &Version, answering: &[Version], downgrade: bool, who: &str) -> Option<ValueProblem> {
    if (to.major, to.minor) >= (from.major, from.minor) {
        return None;
    }
    let by_one = to.major == from.major && to.minor + 1 == from.minor;
    let begun = answering.iter().any(|version| version.minor == to.minor);
    let offered = from.minor >= DOWNGRADES_FROM;
    if by_one && (begun || (offered && downgrade)) {
        return None;
    }
    let stay = format!("set `etcd.version` to {from} or a later patch of it");
    let (message, back) = if offered && by_one {
        (
            format!("{who} etcd {from}; going down to {to} requires a downgrade of the whole cluster"),
            "or add `--allow-downgrade`: the data stays, and features of the later version are lost".to_owned(),
        )
    } else if offered {
        let stop = newest(from.minor - 1);
        (
            format!("{who} etcd {from}; {to} is more than one minor version down"),
            format!("deploy {stop} first, with `--allow-downgrade`: etcd goes down one minor version at a time"),
        )
    } else {
        (
            format!("{who} etcd {from}; going down to {to} is not possible by exchanging the binary"),
            "etcd does not start below its cluster's version, so the only way back is a new cluster from a snapshot"
                .to_owned(),
        )
    };
    Some(ValueProblem::new(message).help(format!("{stay}; {back}")))
}

/// Why members of `highest` should not go down to an earlier patch without consent. etcd allows it, but the likely
/// reason is an older copy of the inventory. If a member already runs the earlier patch, an upgrade was interrupted,
/// and all may go back.
fn older_patch(highest: &Version, desired: &Version, answering: &[Version]) -> Option<ValueProblem> {
    let number = |version: &Version| (version.major, version.minor, version.patch);
    let lower = number(desired) < number(highest) && desired.minor == highest.minor;
    if !lower || answering.iter().any(|version| number(version) <= number(desired)) {
        return None;
    }
    let message = format!("the members run etcd {highest}, and the inventory has the earlier {desired}");
    Some(ValueProblem::new(message).help(format!(
        "if this is an older copy of the inventory, get the current one; else set `etcd.version` to {highest}, or go down \
         with `--allow-downgrade`"
    )))
}

#[cfg(test)]
mod tests;
