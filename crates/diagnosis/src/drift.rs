//! The differences between a host and the inventory, as far as they can be told without the release.

use crate::fitness::overrides;
use model::desired::{CertificateFile, config, unit};
use model::host::{HostFacts, HostLayout, Installation, is_ours};
use model::inventory::{Host, Inventory};
use pki::Pki;
use time::OffsetDateTime;

/// A difference between a host and the inventory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Drift {
    /// The name for programs.
    pub kind: &'static str,
    /// What differs, as a phrase for a list.
    pub message: String,
}

impl Drift {
    /// Whether the host has nothing that etcd-ha installs.
    #[must_use]
    pub fn is_not_deployed(&self) -> bool {
        self.kind == "not_deployed"
    }

    /// Whether the member's version, options or unit differ, which decide whether it can start.
    fn affects_start(&self) -> bool {
        matches!(self.kind, "not_deployed" | "version" | "options" | "foreign_environment" | "unit")
    }
}

/// Whether the member fails although it starts with exactly what the inventory says. Another deploy changes nothing
/// then.
#[must_use]
pub fn starts_as_desired(inventory: &Inventory, host: &Host, facts: &HostFacts) -> bool {
    !facts.unit.ready() && !differs_in_start(inventory, host, facts)
}

/// Whether the inventory gives the member another version, other options or another unit. A deploy then restarts it.
#[must_use]
pub fn differs_in_start(inventory: &Inventory, host: &Host, facts: &HostFacts) -> bool {
    drift(inventory, host, None, facts).iter().any(Drift::affects_start)
}

/// Whether the host's files and process could be read, which takes root.
pub(super) fn is_comparable(facts: &HostFacts) -> bool {
    facts.login.uid.is_none_or(|uid| uid == 0)
}

/// The differences between `host` and the inventory. Certificates are only compared if `pki` is given.
#[must_use]
pub fn drift(
    inventory: &Inventory,
    host: &Host,
    pki_at: Option<(&Pki, OffsetDateTime)>,
    facts: &HostFacts,
) -> Vec<Drift> {
    let layout = HostLayout::of(host);
    if facts.supervisor().forbids_changes_to_files() {
        let drift = Drift {
            kind: "not_taken_over",
            message: "the unit that others set up; `deploy --take-over` replaces it".to_owned(),
        };
        return if facts.supervisor().stays_with_other_tool() { Vec::new() } else { vec![drift] };
    }
    if facts.installation() == Installation::Rewritten {
        return vec![Drift { kind: "unit", message: "a unit that something else has written".to_owned() }];
    }
    if !facts.files.contains_key(&layout.unit_file()) && facts.config.active.is_none() && facts.releases.is_empty() {
        return vec![Drift { kind: "not_deployed", message: "nothing is deployed here yet".to_owned() }];
    }
    let (unit, desired) = (&facts.unit, &inventory.version);
    let mut drift = Vec::new();
    let mut add_if = |differs: bool, kind, message: &str| {
        if differs {
            drift.push(Drift { kind, message: message.to_owned() });
        }
    };
    let version = facts.active_version();
    let actual = version.as_ref().map_or_else(|| "an unknown version".to_owned(), |actual| format!("version {actual}"));
    add_if(version.as_ref() != Some(desired), "version", &format!("{actual} instead of {desired}"));
    let active = facts.config.environment.as_deref().unwrap_or_default();
    let is_foreign = !active.is_empty() && !is_ours(active);
    add_if(is_foreign, "foreign_environment", "an environment file that etcd-ha did not write");
    let environment = config::comparable_environment(host, facts, desired);
    let is_old = facts.installation() == Installation::Layout1;
    add_if(is_old, "layout", "the files of an older etcd-ha (host layout 1)");
    // The other paths and the other unit belong to that layout.
    let moved = active.replace(&format!("={}/ssl/", host.paths.config), &format!("={}", layout.certificate("")));
    let changes = config::option_changes(if is_old { &moved } else { active }, &environment);
    let options: Vec<String> = changes.into_iter().map(|change| change.name).collect();
    add_if(!options.is_empty(), "options", &format!("options {}", options.join(", ")));
    let has_old_unit = is_old && facts.service.unit_text.as_deref().is_some_and(is_ours);
    add_if(
        !has_old_unit && facts.service.unit_text.as_deref() != Some(&unit::unit_on(host, facts)),
        "unit",
        "the unit file",
    );
    add_if(!unit.drop_ins.is_empty(), "drop_ins", &format!("drop-ins of the unit ({})", unit.drop_ins));
    for objection in overrides::objections(host, facts, desired) {
        add_if(true, "overridden", &objection.message);
    }
    if let Some((pki, now)) = pki_at {
        let has = |file: &CertificateFile| facts.generation().is_some_and(|active| file.is_in(active));
        let files = CertificateFile::all(host, facts, pki, now);
        let is_current = files.as_ref().is_some_and(|files| files.iter().filter(|file| !file.is_ca()).all(has));
        let authorities =
            files.unwrap_or_else(|| host.tls.is_issued().then(|| CertificateFile::of_ca(pki)).into_iter().collect());
        add_if(!authorities.iter().filter(|file| file.is_ca()).all(has), "ca", "the CA");
        let accepts_revoked = host.tls.has_certificates() && !pki.revocations().serials.is_subset(&facts.tls.revoked);
        add_if(accepts_revoked, "revocations", "it accepts a revoked certificate");
        add_if(!is_current, "certificates", "the certificates, or their owners and modes");
    }
    let is_disabled = !matches!(unit.enabled.as_str(), "enabled" | "");
    add_if(is_disabled, "not_enabled", &format!("the unit is {}, so a reboot does not start it", unit.enabled));
    if let Some(process) = &facts.process {
        let is_outdated = !facts.runs_active();
        let has_others =
            config::runs_with_others(&process.variables, &config::options_in(active), !unit.drop_ins.is_empty());
        add_if(is_outdated, "outdated_process", "the process runs with older files than the active ones");
        let message = "the process runs with other options than the active ones";
        add_if(!is_outdated && has_others, "altered_process", message);
    }
    add_if(unit.needs_reload, "needs_reload", "systemd has not reloaded the changed unit file");
    add_if(facts.has_leftovers(), "staged", "staged files of an interrupted run");
    add_if(facts.unconfirmed().is_some(), "unconfirmed", "the last change is not confirmed yet");
    add_if(facts.config.rolled_back.is_some(), "rolled_back", "the host rolled the last change back");
    drift
}
