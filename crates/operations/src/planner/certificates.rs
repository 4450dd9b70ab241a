//! The passes of `certs renew`, `revoke` and `rotate-ca`. One changes the PKI folder, and the next brings that to the members.
//!
//! A stage of a rotation begins only after a pass of the same run has brought all members to the one before. So every member's
//! certificates are always of a CA that all others trust, wherever a run was interrupted.

use super::evidence::Halt;
use super::next_pass::{Decision, Remark};
use super::pass::{Edit, Pass, Step};
use super::repair::deployed;
use super::restore::refused;
use super::take_over::found;
use crate::files::is_client_of_etcd_ha;
use crate::playbook::Playbook;
use crate::request::CertificateAction;
use crate::tasks::{ChangePki, ControllerTaskKind, Issued, no_other_list, require_tls_fit, same_trust};
use diagnosis::cause::Obstacle;
use diagnosis::refusal::{CertificateObstacle, REMOVE_CERTIFICATES};
use diagnosis::rules::{expired_certificates_hide_quorum, is_renewable};
use hosts::fleet::TaskError;
use model::cluster::{Fact, LocalPki};
use model::desired::config::{peer_url, peer_url_in};
use model::desired::sha256;
use model::host::{HostFacts, Installation};
use model::inventory::{ClientCertificates, Host, Inventory, without_certificates};
use pki::{PkiError, Stage};
use semver::Version;
use std::sync::Arc;

/// The members as they were deployed, and what the user allows for them.
struct Members {
    inventory: Arc<Inventory>,
    allow_outage: bool,
    /// Whether members that are dead are left out.
    is_partial: bool,
}

pub(crate) fn change_folder(inventory: &Arc<Inventory>, change: ChangePki) -> Pass {
    let playbook = Playbook::of_task("Change the PKI folder", ControllerTaskKind::ChangePki(change.clone()));
    let decides_again = change != ChangePki::EndRotation;
    Pass { decides_again, ..Pass::new(Step::ChangePki(change), playbook, inventory) }
}

impl Decision<'_> {
    pub(crate) fn certificates(&mut self, action: &CertificateAction, allow_outage: bool) -> Result<Vec<Pass>, Halt> {
        use CertificateAction::{Abort, Finish, Renew, Revoke, Rotate, Supersede};
        if matches!(action, Rotate | Renew { .. } | Finish | Abort) && self.cluster.local.rotation.is_none() {
            self.require_no_other_rotation()?;
        }
        if *action != Abort
            && self
                .cluster
                .local
                .pki
                .as_ref()
                .is_known_and(|pki| self.cluster.observed().any(|(_, facts)| pki.is_aborted_on(facts)))
        {
            self.require_own_folder()?;
        }
        let action = if *action == Supersede { &Rotate } else { action };
        if *action == Rotate && self.cluster.local.rotation.is_none() {
            self.require_known_ca()?;
        }
        if let Some(pass) = self.for_adopted(action, allow_outage)? {
            return Ok(vec![pass]);
        }
        let mut members = Members { inventory: self.all_members()?, allow_outage, is_partial: false };
        // Only the new admin certificate can remove a dead member then.
        let is_ahead = self.cluster.local.rotation == Some(Stage::Clients) && self.are_mute();
        if *action == Rotate && allow_outage && (self.cannot_remove() || is_ahead) {
            let hosts = &mut Arc::make_mut(&mut members.inventory).hosts;
            for Host { name, .. } in
                hosts.extract_if(.., |host| !self.cluster.node(host).facts().is_known_and(HostFacts::has_data))
            {
                let warning = format!(
                    "`{name}` does not get the new CA; afterwards, use `etcd-ha replace {name}` or `etcd-ha remove {name}`"
                );
                self.remarks.push(Remark::Warning(warning));
                members.is_partial = true;
            }
        }
        if *action == Rotate && self.request.dry_run && matches!(self.needs_outage(&members), Ok(true)) {
            let has_expired = expired_certificates_hide_quorum(self.cluster) || self.cluster.expired_ca().is_some();
            let then =
                if has_expired { " They then trust only the new CA, so all clients need new files." } else { "" };
            self.remarks.push(Remark::Note(format!(
                "All members restart at once, and no client is served for some seconds.{then}\n"
            )));
        }
        let issued = match (action, self.cluster.local.rotation) {
            (Renew { .. }, None) => Some(Issued::ByRenewal),
            (Rotate, None) | (Finish, Some(Stage::Clients)) => Some(Issued::ByRotation),
            _ => None,
        };
        if let Some(issued) = issued {
            self.remarks
                .extend(require_tls_fit(self.cluster, &members.inventory, issued)?.into_iter().map(Remark::Warning));
        }
        match (action, self.cluster.local.rotation) {
            (Renew { .. }, Some(_)) => Err(PkiError::Rotating.into()),
            (Revoke(name), Some(_)) if is_client_of_etcd_ha(&self.request.inventory, name) => {
                Err(PkiError::Rotating.into())
            }
            (Renew { ca }, None) => self.renew(&members, *ca),
            (Revoke(name), _) => {
                self.require_revocable(&members.inventory)?;
                self.require_own_folder()?;
                self.change_and_apply(&members, ChangePki::Revoke(name.clone()))
            }
            (Rotate | Supersede, None) => self.change_and_apply(&members, ChangePki::Enter(Stage::Trust)),
            (Finish | Abort, None) => {
                self.remarks.push(Remark::Note("No rotation of the CA is under way.\n".to_owned()));
                Ok(Vec::new())
            }
            (Rotate | Finish, Some(Stage::Abort)) => Err(Obstacle::Aborting.into()),
            (Finish, Some(Stage::Trust)) => Err(Obstacle::ClientFilesMissing.into()),
            (Abort, Some(Stage::Switch | Stage::Drop)) => Err(Obstacle::Switching.into()),
            (Abort, Some(_)) if !self.has_changed(&ChangePki::Enter(Stage::Abort)) => {
                self.change_and_apply(&members, ChangePki::Enter(Stage::Abort))
            }
            (_, Some(stage)) => self.rotate(members, stage, *action == Finish),
        }
    }

    /// The pass that adopted members need first: the renewal of their own files, which they need to serve, and then their takeover.
    fn for_adopted(&mut self, action: &CertificateAction, allow_outage: bool) -> Result<Option<Pass>, Halt> {
        let renews = *action == CertificateAction::Renew { ca: false };
        if renews && is_renewable(self.cluster) && !self.has_changed(&ChangePki::RenewFound) {
            return Ok(Some(change_folder(&self.request.inventory, ChangePki::RenewFound)));
        }
        let is_shut = expired_certificates_hide_quorum(self.cluster) || self.cluster.expired_ca().is_some();
        let is_refused = matches!(action, CertificateAction::Renew { .. }) && !self.has_changed(&ChangePki::RenewFound);
        if !is_refused && (!is_shut || renews) {
            return self.take_over_rest();
        }
        // The outage of a new CA takes all members over at once.
        for (host, facts) in found(self.cluster).into_iter().filter(|_| allow_outage && !is_refused) {
            self.require_same_unit(host, facts)?;
        }
        Ok(None)
    }

    fn require_no_other_rotation(&self) -> Result<(), Halt> {
        match self.cluster.local.pki.as_ref().required() {
            Ok(pki) if self.cluster.has_other_rotation(pki) => {
                Err(Obstacle::OtherRotation { since: pki.since() }.into())
            }
            _ => Ok(()),
        }
    }

    /// Refuses a folder with a CA of its own that the members have dropped, or never had.
    fn require_known_ca(&self) -> Result<(), Halt> {
        let settings = &self.request.inventory.pki;
        let is_own = |pki: &&LocalPki| !pki.new_ca && !pki.ca.is_empty() && settings.external_ca.is_none();
        let Some(pki) = self.cluster.unfit_folder().filter(is_own) else { return Ok(()) };
        if !self.cluster.trusts_none_of(&pki.ca) {
            return Ok(());
        }
        Err(refused(CertificateObstacle::NotTrusted { ca: settings.ca_files().certificate, since: pki.since() }))
    }

    /// Whether etcd's authentication keeps this machine out.
    fn is_denied(&self) -> bool {
        self.cluster.members.as_ref().is_some_and(|members| members.denial().is_some())
    }

    /// Whether only a new CA lets this machine change the member list.
    fn cannot_remove(&self) -> bool {
        self.is_denied() || expired_certificates_hide_quorum(self.cluster) || self.cluster.expired_ca().is_some()
    }

    fn has_changed(&self, change: &ChangePki) -> bool {
        self.evidence.done.contains(&Step::ChangePki(change.clone()))
    }

    /// Checks that the members can get a change, makes it in the folder, and then brings it to them.
    fn change_and_apply(&self, members: &Members, change: ChangePki) -> Result<Vec<Pass>, Halt> {
        if self.has_changed(&change) {
            return Ok(vec![self.apply(members)?]);
        }
        let is_aborted = |pki: &LocalPki| self.with_data().all(|facts| pki.is_aborted_on(facts));
        if change != ChangePki::RenewMembers && !self.cluster.local.pki.as_ref().is_known_and(is_aborted) {
            self.require_every_member(members)?;
            self.needs_outage(members)?;
        }
        Ok(vec![change_folder(&members.inventory, change)])
    }

    fn renew(&self, members: &Members, with_ca: bool) -> Result<Vec<Pass>, Halt> {
        let external = members.inventory.hosts.iter().filter(|host| host.tls.files.is_some()).count();
        if external == members.inventory.hosts.len() && self.has_changed(&ChangePki::RenewFound) {
            return Ok(vec![self.apply(members)?]);
        }
        // A CA from elsewhere would stay as it is on those hosts.
        if external == members.inventory.hosts.len() || (with_ca && external > 0) {
            return Err(Obstacle::ExternalCertificates.into());
        }
        if with_ca {
            return self.change_and_apply(members, ChangePki::RenewCa);
        }
        if let Some(expired) = self.cluster.expired_ca() {
            return Err(expired.into());
        }
        self.require_own_folder()?;
        self.change_and_apply(members, ChangePki::RenewMembers)
    }

    pub(crate) fn pki(&self) -> Result<&LocalPki, Halt> {
        self.evidence.require_pki()?;
        Ok(self.cluster.local.pki.as_ref().required().map_err(TaskError::from)?)
    }

    /// Requires that the PKI folder is that of the members, before anything is written into it.
    fn require_own_folder(&self) -> Result<(), Halt> {
        let pki = self.pki()?;
        self.cluster
            .observed()
            .try_for_each(|(host, facts)| same_trust(host, facts, &pki.ca, pki))
            .map_err(Halt::Refused)
    }

    /// The passes that complete a stage, and the beginning of the next one.
    fn rotate(&self, members: Members, stage: Stage, finishes: bool) -> Result<Vec<Pass>, Halt> {
        self.require_every_member(&members)?;
        // No client works with expired certificates, so there is nothing to wait for in between.
        let has_expired = self.cluster.expired_ca().is_some() || expired_certificates_hide_quorum(self.cluster);
        let next = match stage {
            Stage::Trust => ChangePki::Enter(Stage::Clients),
            Stage::Clients if finishes || has_expired => ChangePki::Enter(Stage::Switch),
            Stage::Clients => return Ok(vec![self.apply(&members)?]),
            Stage::Switch => ChangePki::Enter(Stage::Drop),
            Stage::Drop | Stage::Abort => ChangePki::EndRotation,
        };
        // Members that cannot be asked become healthy only for the new admin certificate.
        let is_early = (has_expired && next != ChangePki::EndRotation) || (stage == Stage::Trust && self.are_mute());
        if is_early {
            self.needs_outage(&members)?;
            return Ok(vec![change_folder(&members.inventory, next)]);
        }
        let (members, edit) = if stage == Stage::Drop { self.with_issued(members)? } else { (members, None) };
        Ok(vec![Pass { edit, ..self.apply(&members)? }, change_folder(&members.inventory, next)])
    }

    /// The members without certificates from elsewhere, and the same change of the inventory's file.
    fn with_issued(&self, members: Members) -> Result<(Members, Option<Edit>), Halt> {
        let written = &self.request.inventory;
        let has_none = |inventory: &Inventory| inventory.hosts.iter().all(|host| host.tls.files.is_none());
        if has_none(written) {
            return Ok((members, None));
        }
        let by_hand = REMOVE_CERTIFICATES.to_owned();
        let new = without_certificates(written.written(), |_| true)
            .filter(|new| written.edited(new).is_ok_and(|new| has_none(&new)));
        let Some(new) = new else {
            return Err(refused(CertificateObstacle::InventoryNamesOthers));
        };
        let mut inventory = Inventory::clone(&members.inventory);
        inventory.hosts.iter_mut().for_each(|host| host.tls.files = None);
        let notes = vec![format!("removed `certificates` from {}: etcd-ha issues them now", written.path.display())];
        let edit = Edit { old: written.written().to_owned(), new, by_hand, notes };
        Ok((Members { inventory: Arc::new(inventory), ..members }, Some(edit)))
    }

    /// The pass that gives the members what the PKI folder has for them.
    fn apply(&self, members: &Members) -> Result<Pass, Halt> {
        let pki = self.pki()?;
        let must_restart = self.with_data().any(|facts| {
            let has_ca = facts.trusted_ca() == Some(&sha256(&pki.ca));
            let is_external = !pki.is_rotating && !facts.tls.sources.is_empty();
            !(has_ca || is_external) || facts.tls.revoked != pki.revoked || (facts.unit.runs() && !facts.runs_active())
        });
        let name = if must_restart && self.needs_outage(members)? { "certs-outage" } else { "certs" };
        let has_job =
            members.inventory.backup.client.is_some() && self.with_data().any(|facts| facts.backups.timer.is_some());
        let playbook = if has_job { Playbook::built_in(name)? } else { Playbook::built_in(name)?.without_backup_job() };
        let playbook = if members.is_partial { playbook.without_health() } else { playbook };
        Ok(Pass::new(Step::Certificates, playbook, &members.inventory).within(&[]))
    }

    fn with_data(&self) -> impl Iterator<Item = &HostFacts> {
        self.cluster.observed().map(|(_, facts)| facts).filter(|facts| facts.has_wal())
    }

    /// Whether all members run, but no quorum of them answers this controller.
    fn are_mute(&self) -> bool {
        let answers = self.cluster.members.as_ref().is_some_and(|members| members.has_quorum());
        self.is_denied() || (!answers && self.with_data().all(|facts| facts.unit.ready()))
    }

    /// Whether the members can only restart all at once. Refuses that unless the user allows it.
    fn needs_outage(&self, members: &Members) -> Result<bool, Halt> {
        let why = match self.cluster.require_valid_ca() {
            Err(expired) => expired.to_string(),
            Ok(()) if expired_certificates_hide_quorum(self.cluster) => "their certificates have expired".to_owned(),
            Ok(()) if self.is_denied() => "they take this machine for no user of etcd".to_owned(),
            Ok(()) if self.are_mute() => "the members run, but no quorum of them answers".to_owned(),
            Ok(()) if self.with_data().map(|facts| facts.unit.ready()).eq([true, true]) => {
                "two members cannot spare one".to_owned()
            }
            Ok(()) => return Ok(false),
        };
        if members.allow_outage {
            return Ok(true);
        }
        Err(refused(CertificateObstacle::NeedsOutage { why: why.to_string() }))
    }

    /// The inventory of the members as they are, if nothing else has to be completed first.
    fn all_members(&self) -> Result<Arc<Inventory>, Halt> {
        let cluster = self.cluster;
        if let Some(unfinished) = cluster.unfinished_restore() {
            return Err(unfinished.into());
        }
        if self.with_data().next().is_none() {
            cluster.nodes().try_for_each(|node| node.facts().required().map(drop)).map_err(TaskError::from)?;
            return Err(Obstacle::NoMembers.into());
        }
        let versions = cluster.versions();
        if versions.iter().any(|member| member.version != versions[0].version) {
            let newest = versions.iter().map(|member| &member.version).max().unwrap_or(&cluster.inventory.version);
            let is_ahead = *newest > cluster.inventory.version;
            return Err(Obstacle::VersionsDiffer { newest: newest.clone(), is_ahead }.into());
        }
        let mut inventory = deployed(cluster, None);
        for host in &mut inventory.hosts {
            let Fact::Known(facts) = cluster.facts.of(&host.name) else { continue };
            // A newer etcd-ha may have another unit, which would need a restart.
            let staged = facts.generation().and_then(|active| active.sha256("etcd.service"));
            host.kept_unit = facts.service.unit_text.clone().filter(|text| staged == Some(&sha256(text)));
            if facts.installation() == Installation::Layout1 {
                return Err(Obstacle::OldLayout { host: host.name.clone() }.into());
            }
            if facts.config.environment.as_deref().and_then(peer_url_in).is_some_and(|url| url != peer_url(host)) {
                return Err(Obstacle::AddressPending { host: host.name.clone() }.into());
            }
        }
        if !inventory.hosts.iter().any(|host| host.tls.has_certificates()) {
            return Err(Obstacle::NoCertificates.into());
        }
        Ok(Arc::new(inventory))
    }

    /// Requires that a change of trust reaches every member, and that no undo can lead to files from before.
    fn require_every_member(&self, members: &Members) -> Result<(), Halt> {
        for host in &members.inventory.hosts {
            if !self.cluster.node(host).is_observed() {
                return Err(Obstacle::HostWouldMissChange {
                    host: host.name.clone(),
                    can_remove: !self.cannot_remove(),
                }
                .into());
            }
        }
        if let Some(other) = self.cluster.members.iter().flat_map(|members| members.unknown_members()).next() {
            return Err(Obstacle::OutsiderWouldMissChange { name: other.name.clone() }.into());
        }
        let returns_to_old_unit = |facts: &HostFacts| {
            let restore = facts.restores.last.as_ref().filter(|restore| restore.has_old);
            let old = restore.and_then(|restore| restore.old_release.parse::<Version>().ok());
            old.is_some_and(|old| old.minor < etcd::version::oldest().minor)
        };
        if self.with_data().any(returns_to_old_unit) {
            return Err(Obstacle::UndoWouldTrustOld.into());
        }
        Ok(())
    }

    fn require_revocable(&mut self, inventory: &Inventory) -> Result<(), Halt> {
        for host in &inventory.hosts {
            no_other_list(host).map_err(Halt::Refused)?;
            if !host.tls.serves_https() || host.tls.client_certificates == ClientCertificates::Ignore {
                return Err(refused(CertificateObstacle::NoClientCertificates { host: host.name.clone() }));
            }
        }
        if inventory.hosts.iter().any(|host| host.tls.serves_http()) {
            self.remarks.push(Remark::Warning("the members also serve every client without TLS".to_owned()));
        }
        Ok(())
    }
}
