//! The inventories on the way to a version: stopovers, and then the user's.

use super::upgrade::{self, Choice, Route, Runs};
use crate::inventory::Inventory;
use common::words::ValueProblem;
use etcd::options;
use semver::Version;
use std::sync::Arc;

/// `snapshot-count` of stopovers. Lower values than 100 slow etcd down.
const STOPOVER_ENTRIES: &str = "1000";

/// The inventory of a pass, and warnings about it.
pub type Stopover = (Arc<Inventory>, Vec<String>);

#[derive(Debug)]
pub enum NoStopovers {
    /// etcd has no such upgrade path, or a version on the path rejects the settings.
    Unsupported(ValueProblem),
    /// `--limit` excludes these hosts from the first stopover.
    Limited { version: Version, stopover: Version, hosts: Vec<String> },
}

impl From<ValueProblem> for NoStopovers {
    fn from(finding: ValueProblem) -> Self {
        Self::Unsupported(finding)
    }
}

/// The inventories that lead members with these versions to the desired one, which is the last. All are checked, so that an invalid
/// one does not interrupt the upgrade.
///
/// # Errors
/// The members cannot reach the inventory's version.
pub fn stopovers(
    desired: &Arc<Inventory>,
    limit: &[String],
    choice: &Choice,
    members: &[Runs],
) -> Result<Vec<Stopover>, NoStopovers> {
    let Route { passes, warnings } = upgrade::route(members, &desired.version, choice)?;
    check_limit(&passes, desired, limit)?;
    let mut inventories = passes.iter().map(|version| at_version(desired, version)).collect::<Result<Vec<_>, _>>()?;
    if let Some((_, first)) = inventories.first_mut() {
        first.splice(..0, warnings);
    }
    Ok(inventories)
}

/// Refuses several passes if `--limit` excludes hosts, since a pass needs all members to have completed the previous
/// one.
fn check_limit(passes: &[Version], inventory: &Inventory, limit: &[String]) -> Result<(), NoStopovers> {
    let left_out = |name: &&str| !limit.is_empty() && limit.iter().all(|other| other != name);
    let hosts = inventory.hosts.iter().map(|host| host.name.as_str());
    let left_out: Vec<&str> = hosts.filter(left_out).collect();
    let ([first, .., last], [_, ..]) = (passes, &left_out[..]) else { return Ok(()) };
    let hosts = left_out.into_iter().map(str::to_owned).collect();
    Err(NoStopovers::Limited { version: last.clone(), stopover: first.clone(), hosts })
}

/// The inventory with another version, and warnings about settings that this version does not have.
///
/// # Errors
/// The settings conflict in that version.
pub fn at_version(desired: &Arc<Inventory>, version: &Version) -> Result<Stopover, ValueProblem> {
    if desired.version == *version {
        return Ok((desired.clone(), Vec::new()));
    }
    let mut inventory = Inventory::clone(desired);
    let mut warnings = Vec::new();
    for host in &mut inventory.hosts {
        let (settings, messages) = options::for_stopover(version, &host.settings)?;
        host.settings = settings;
        // Before the next version, each member takes a raft snapshot, which it does after so many entries.
        host.settings.insert("snapshot-count".to_owned(), STOPOVER_ENTRIES.to_owned());
        for message in messages {
            if !warnings.contains(&message) {
                warnings.push(message);
            }
        }
    }
    inventory.version = version.clone();
    Ok((Arc::new(inventory), warnings))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn inventory(settings: &str) -> Arc<Inventory> {
        let text = format!(
            "cluster: prod\netcd: {{ version: 3.7.5, settings: {{ {settings} }} }}\nhosts:\n  \
             - {{ name: node01, address: 10.19.0.55 }}\n  \
             - {{ name: node02, address: 10.19.0.56, etcd: {{ settings: {{ max-learners: 3 }} }} }}\n"
        );
        Arc::new(Inventory::parse(std::path::Path::new("prod.yaml"), &text, None).unwrap())
    }

    fn from(desired: &Arc<Inventory>, limit: &[&str], versions: &[&str]) -> Result<Vec<Stopover>, NoStopovers> {
        let runs = |version: &&str| Runs { version: version.parse().unwrap(), answers: true };
        let limit: Vec<String> = limit.iter().map(|&name| name.to_owned()).collect();
        stopovers(desired, &limit, &Choice::default(), &versions.iter().map(runs).collect::<Vec<_>>())
    }

    #[test]
    fn stops_over_with_the_settings_of_that_version() {
        let desired = inventory("corrupt-check-time: 1h, max-learners: 2");
        let passes = from(&desired, &[], &["3.5.37", "3.5.37"]).unwrap();
        let versions: Vec<String> = passes.iter().map(|(inventory, _)| inventory.version.to_string()).collect();
        assert_eq!((versions.len(), versions[1].as_str()), (2, "3.7.5"));
        assert!(versions[0].starts_with("3.6."), "{versions:?}");

        let (first, warnings) = from(&desired, &[], &["3.4.23", "3.4.23"]).unwrap().remove(0);
        for host in &first.hosts {
            let settings: Vec<_> = host.settings.iter().map(|(name, value)| format!("{name}={value}")).collect();
            assert_eq!(settings, ["experimental-corrupt-check-time=1h", "snapshot-count=1000"], "{}", host.name);
        }
        // Each warning appears once, although it applies to both hosts.
        assert_eq!(warnings.len(), 2, "{warnings:?}");
        let (version, hosts) = (desired.version.clone(), desired.hosts.clone());
        assert_eq!(Inventory { version, hosts, ..(*first).clone() }, *desired);
    }

    #[test]
    fn the_last_pass_deploys_the_inventory_as_it_is() {
        let desired = inventory("max-learners: 2");
        for members in [&[][..], &["3.6.18", "3.7.5"]] {
            let [(inventory, warnings)] = &from(&desired, &["node01"], members).unwrap()[..] else { panic!() };
            assert!(Arc::ptr_eq(inventory, &desired) && warnings.is_empty());
        }
    }

    #[test]
    fn refuses_a_stopover_on_some_hosts() {
        let (desired, members) = (inventory("max-learners: 2"), ["3.5.37", "3.5.37"]);
        assert!(from(&desired, &["node02", "node01"], &members).is_ok());
        let Err(NoStopovers::Limited { stopover, hosts, .. }) = from(&desired, &["node01"], &members) else { panic!() };
        assert_eq!((stopover.minor, hosts), (6, vec!["node02".to_owned()]));
    }
}
