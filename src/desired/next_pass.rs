//! Decides what the next pass of a run deploys: the inventory, or a stopover version.

use super::upgrade::{self, Choice, Route, Runs};
use crate::inventory::Inventory;
use common::words::Finding;
use etcd::options;
use semver::Version;
use std::sync::Arc;

/// `snapshot-count` of stopovers. Lower values than 100 slow etcd down.
const STOPOVER_ENTRIES: &str = "1000";

/// The target of a run.
#[derive(Debug, Clone)]
pub struct Request {
    pub inventory: Arc<Inventory>,
    /// The hosts that may be changed; empty means all.
    pub limit: Vec<String>,
    /// How to reach the inventory's version. `None` takes one pass, regardless of the versions that the members run.
    pub upgrade: Option<Choice>,
}

/// One run of a playbook on all members.
#[derive(Debug, Clone)]
pub struct Pass {
    /// The inventory that this pass deploys.
    pub inventory: Arc<Inventory>,
    /// The versions of this pass and of all that follow.
    pub versions: Vec<Version>,
    /// One sentence each.
    pub warnings: Vec<String>,
}

/// The next pass for `request`, if the members run these versions.
///
/// # Errors
/// The members cannot reach the inventory's version. The finding says what to do instead.
pub fn next_pass(request: &Request, members: &[Runs]) -> Result<Pass, Finding> {
    let desired = &request.inventory;
    let Route { passes, mut warnings } = match &request.upgrade {
        Some(choice) => upgrade::route(members, &desired.version, choice)?,
        None => Route { passes: vec![desired.version.clone()], warnings: Vec::new() },
    };
    check_limit(&passes, request)?;
    // Check the later inventories as well, so that an invalid one does not interrupt the upgrade.
    let mut inventories = passes.iter().map(|version| at_version(desired, version)).collect::<Result<Vec<_>, _>>()?;
    let (inventory, more) = inventories.swap_remove(0);
    warnings.extend(more);
    Ok(Pass { inventory, versions: passes, warnings })
}

/// Refuses several passes if `--limit` excludes hosts, since a pass needs all members to have completed the previous
/// one.
fn check_limit(passes: &[Version], request: &Request) -> Result<(), Finding> {
    let limit = &request.limit;
    let left_out = |name: &&str| !limit.is_empty() && limit.iter().all(|other| other != name);
    let hosts = request.inventory.hosts.iter().map(|host| host.name.as_str());
    let left_out: Vec<&str> = hosts.filter(left_out).collect();
    let ([first, .., last], [_, ..]) = (passes, &left_out[..]) else { return Ok(()) };
    let message = format!(
        "the upgrade to etcd {last} stops over at {first}, which all members have to run first, but `--limit` excludes {}",
        left_out.join(", ")
    );
    Err(Finding::new(message)
        .help(format!("omit `--limit`, or upgrade to the stopover first: `etcd-ha upgrade {first}`")))
}

/// The inventory with another version, and warnings about settings that this version does not have.
fn at_version(desired: &Arc<Inventory>, version: &Version) -> Result<(Arc<Inventory>, Vec<String>), Finding> {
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

    fn request(settings: &str, limit: &[&str]) -> Request {
        let text = format!(
            "cluster: prod\netcd: {{ version: 3.7.1, settings: {{ {settings} }} }}\nhosts:\n  \
             - {{ name: node01, address: 10.19.0.55 }}\n  \
             - {{ name: node02, address: 10.19.0.56, etcd: {{ settings: {{ max-learners: 3 }} }} }}\n"
        );
        let inventory = Inventory::parse(std::path::Path::new("prod.yaml"), &text).unwrap();
        let limit = limit.iter().map(|&name| name.to_owned()).collect();
        Request { inventory: Arc::new(inventory), limit, upgrade: Some(Choice::default()) }
    }

    fn run(versions: [&str; 2]) -> Vec<Runs> {
        versions.map(|version| Runs { version: version.parse().unwrap(), answers: true }).to_vec()
    }

    #[test]
    fn stops_over_with_the_settings_of_that_version() {
        let request = request("corrupt-check-time: 1h, max-learners: 2", &[]);
        let pass = next_pass(&request, &run(["3.5.33", "3.5.33"])).unwrap();
        let versions: Vec<String> = pass.versions.iter().map(ToString::to_string).collect();
        assert_eq!((versions.len(), versions[1].as_str()), (2, "3.7.1"));
        assert!(versions[0].starts_with("3.6."), "{versions:?}");
        assert_eq!(pass.inventory.version, pass.versions[0]);

        let pass = next_pass(&request, &run(["3.4.23", "3.4.23"])).unwrap();
        for host in &pass.inventory.hosts {
            let settings: Vec<_> = host.settings.iter().map(|(name, value)| format!("{name}={value}")).collect();
            assert_eq!(settings, ["experimental-corrupt-check-time=1h", "snapshot-count=1000"], "{}", host.name);
        }
        // Each warning appears once, although it applies to both hosts.
        assert_eq!(pass.warnings.len(), 2, "{:?}", pass.warnings);
        let (version, hosts) = (request.inventory.version.clone(), request.inventory.hosts.clone());
        assert_eq!(Inventory { version, hosts, ..(*pass.inventory).clone() }, *request.inventory);
    }

    #[test]
    fn the_last_pass_deploys_the_inventory_as_it_is() {
        let request = request("max-learners: 2", &["node01"]);
        for members in [Vec::new(), run(["3.6.14", "3.7.1"])] {
            let pass = next_pass(&request, &members).unwrap();
            assert!(Arc::ptr_eq(&pass.inventory, &request.inventory) && pass.warnings.is_empty());
            assert_eq!(pass.versions, [Version::new(3, 7, 1)]);
        }
        let restart = Request { upgrade: None, ..request };
        assert_eq!(next_pass(&restart, &run(["3.4.23", "3.4.23"])).unwrap().versions, [Version::new(3, 7, 1)]);
    }

    #[test]
    fn refuses_a_stopover_on_some_hosts() {
        let members = run(["3.5.33", "3.5.33"]);
        assert!(next_pass(&request("max-learners: 2", &["node02", "node01"]), &members).is_ok());
        let finding = next_pass(&request("max-learners: 2", &["node01"]), &members).unwrap_err();
        assert!(finding.message.ends_with("which all members have to run first, but `--limit` excludes node02"));
        assert!(finding.help.unwrap().contains("`etcd-ha upgrade 3.6."));
    }
}
