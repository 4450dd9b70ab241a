//! `reboot`: reboots the host, and waits until it is back.

use crate::tasks::scripts::{AskNeighboursScript, IsRebootDueScript, RebootScript};
use crate::tasks::{Decision, HostTask, TaskContext};
use common::error::ExitStatus;
use diagnosis::cause::Obstacle;
use diagnosis::fitness::surroundings::unlisted_mounts;
use diagnosis::refusal::ChangeObstacle;
use hosts::fleet::{TaskError, wait_for_boot};
use hosts::host::{Script, member_script};
use model::cluster::{Change, HostNode};
use model::desired::served::as_served;
use serde::Deserialize;
use std::time::Duration;

/// How long a host may take to boot. Large servers check their memory for several minutes.
const LIMIT: Duration = Duration::from_secs(20 * 60);

/// The exit status of `reboot_due.sh` if the host has booted only recently.
const RECENT: i64 = 4;

/// The same if its updates need no reboot.
const NOT_REQUIRED: i64 = 3;

/// The lowest exit status with which `reboot_neighbours.sh` objects.
const FIRST_OBJECTION: i64 = 10;

/// The beginnings of the names of services that belong to the system, and have no clients outside of the host.
const SYSTEM_SERVICES: [&str; 30] = [
    "NetworkManager",
    "ModemManager",
    "acpid",
    "atd",
    "auditd",
    "chrony",
    "cloud-",
    "console-getty",
    "container-getty",
    "cron",
    "dbus",
    "firewalld",
    "getty",
    "gssproxy",
    "ifup",
    "irqbalance",
    "multipathd",
    "network",
    "ntp",
    "packagekit",
    "polkit",
    "qemu-guest-agent",
    "rsyslog",
    "serial-getty",
    "snapd",
    "ssh",
    "systemd-",
    "tuned",
    "udisks2",
    "unattended-upgrades",
];

/// Why another cluster cannot spare its member on the host.
#[derive(Clone, Copy)]
enum Objection {
    Needed,
    Unknown,
    /// It is the only voter. The gate lets such a member go down, too.
    TooSmall,
}

/// Reboot the host.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Reboot {
    /// Only if its updates need it.
    #[serde(default)]
    pub if_required: bool,
    /// Also if it booted less than an hour ago. Otherwise it counts as done, so that an interrupted run continues.
    #[serde(default)]
    pub all: bool,
}

/// The units of other clusters that run on the host.
fn running<'a>(node: &HostNode<'a>) -> impl Iterator<Item = &'a str> {
    node.facts.neighbours.units.iter().filter(|(_, runs)| **runs).map(|(unit, _)| unit.as_str())
}

/// The unit for which the probe objects, and why.
fn objection<'a>(node: &HostNode<'a>) -> Option<(&'a str, Objection)> {
    let code = usize::try_from(node.probe?.checked_sub(FIRST_OBJECTION)?).ok()?;
    Some((running(node).nth(code / 3)?, [Objection::Needed, Objection::Unknown, Objection::TooSmall][code % 3]))
}

/// A member of another cluster that runs on the host, and the name of a host where another one is down. That cluster may need both.
fn needed<'a>(node: &'a HostNode<'_>) -> Option<(&'a str, &'a str)> {
    running(node).find_map(|unit| {
        let down = node.cluster.observed().find(|(_, facts)| facts.neighbours.units.get(unit) == Some(&false));
        down.map(|(host, _)| (unit, host.name.as_str()))
    })
}

/// Names the services that a reboot stops besides the member and the system's own. `None` without any.
fn describe_other_services(node: &HostNode<'_>) -> Option<String> {
    let own_unit = node.layout().unit;
    let mut others = Vec::new();
    for unit in &node.facts.neighbours.running_services {
        let is_of_system = SYSTEM_SERVICES.iter().any(|beginning| unit.starts_with(beginning));
        let is_of_member =
            *unit == own_unit || unit.starts_with(&format!("{}-ha-", own_unit.trim_end_matches(".service")));
        if !is_of_system && !is_of_member {
            others.push(unit.trim_end_matches(".service"));
        }
    }
    if others.is_empty() {
        return None;
    }
    Some(format!("the reboot also takes down {}", others.join(", ")))
}

impl HostTask for Reboot {
    fn probe(&self, node: &HostNode<'_>) -> Option<String> {
        let mut text = String::new();
        if !self.all {
            text = IsRebootDueScript { required: &u8::from(self.if_required) }.text();
        }
        let units = running(node).collect::<Vec<_>>().join(" ");
        if !units.is_empty() && needed(node).is_none() {
            text += &AskNeighboursScript { units: &units, first: &FIRST_OBJECTION }.text();
        }
        (!text.is_empty()).then_some(text)
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let problem = match (node.probe, objection(node)) {
            (Some(RECENT | NOT_REQUIRED), _) => return Ok(Decision::Nothing),
            (_, Some((unit, Objection::Needed))) => {
                format!("the cluster of its `{unit}` would have no quorum: too few of the other members serve")
            }
            (_, Some((unit, Objection::Unknown))) => {
                format!("its `{unit}` does not say whether its cluster can spare it")
            }
            (Some(0) | None, _) | (_, Some((_, Objection::TooSmall))) => match needed(node) {
                None => return Ok(Decision::one(Change::Reboot, "reboot the host")),
                Some((unit, host)) => format!("its `{unit}` may be needed, since that of `{host}` is down"),
            },
            (Some(_), None) => {
                return Err(Obstacle::BootTimeUnknown.into());
            }
        };
        Err(TaskError::refused(ChangeObstacle::OtherClusterNeedsHost { why: problem, host: node.host.name.clone() }))
    }

    fn verify(&self, _: &HostNode<'_>) -> Result<Decision, TaskError> {
        Ok(Decision::Nothing)
    }

    fn warnings(&self, node: &HostNode<'_>) -> Vec<String> {
        match node.probe {
            Some(RECENT) => {
                return vec![
                    "the host booted less than an hour ago, and is left out; `--all` reboots it, too".to_owned(),
                ];
            }
            Some(NOT_REQUIRED) => return Vec::new(),
            _ => {}
        }
        let mut warnings: Vec<String> =
            unlisted_mounts(node.host, node.facts).into_iter().map(|one| one.message).collect();
        warnings.extend(describe_other_services(node));
        if node.facts.system.is_controller {
            warnings.push("etcd-ha runs on this host, so it reboots last, a few seconds after this command; run `etcd-ha status` when it is back".to_owned());
        }
        if let Some((unit, Objection::TooSmall)) = objection(node) {
            warnings.push(format!("the cluster of its `{unit}` has no other voter, and is down during the reboot"));
        }
        warnings
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let text = member_script(&as_served(node.host, node.facts), RebootScript.section());
        if node.facts.system.is_controller {
            context.fleet.controller.own_reboot.get_or_init(|| (node.host.clone(), text));
            return Ok(());
        }
        context.progress("stopping etcd, and rebooting");
        // Facts from before the boot are of no use.
        match context.connection.run(Script::new("reboot the host", &text)).await.map_err(TaskError::from) {
            Err(error) if !error.is_connection_lost() => return Err(error),
            _ => {}
        }
        if wait_for_boot(&context.fleet.reporter, context.fleet.at(node.host), &node.facts.system.boot_id, LIMIT)
            .await?
        {
            return Ok(());
        }
        let problem = format!("the host did not come back within {} min after its reboot", LIMIT.as_secs() / 60);
        let hint = "look at its console. Once it is up, the same command continues with the other hosts";
        Err(TaskError::problem(ExitStatus::Failed, problem, hint))
    }
}
