//! `change_pki`: makes the change of the PKI folder that a command of `certs` asks for. Later tasks bring it to the hosts.

use super::certificates::require_unfrozen;
use crate::files::is_client_of_etcd_ha;
use crate::tasks::{ControllerTask, Decision};
use common::error::ExitStatus;
use diagnosis::refusal::{CertificateObstacle, RotationObstacle};
use hosts::fleet::{Fleet, TaskError, renew_adopted_certificates};
use model::cluster::former_members::list_working_keys;
use model::cluster::safeguards::reads_revocation_list;
use model::cluster::{Change, Cluster};
use model::inventory::Inventory;
use pki::{ClientName, Passphrase, Pki, PkiError, Rotation, Stage, Trusted};
use time::OffsetDateTime;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChangePki {
    RenewMembers,
    /// The same after the CA was extended.
    RenewCa,
    /// Renew the certificates of adopted members in their files on the hosts.
    RenewFound,
    Revoke(ClientName),
    /// Revoke the certificates of these members, which have left.
    RevokeMembers(Vec<String>),
    /// Begin a rotation with [`Stage::Trust`], or go on with it.
    Enter(Stage),
    EndRotation,
}

impl ChangePki {
    /// What it does, and what that leads to.
    fn summary(&self) -> String {
        match self {
            Self::RenewMembers => "issue new certificates for all members, which load them without a restart",
            Self::RenewCa => "extend the CA, and issue new certificates for all members; each member restarts once",
            Self::RenewFound => {
                "sign the members' certificates again, with the same CA, keys and names, and write them into their files; no member restarts"
            }
            Self::Revoke(name) => return format!("revoke all certificates of `{name}`"),
            Self::RevokeMembers(names) => return format!("revoke the certificates of {}", names.join(", ")),
            Self::Enter(Stage::Trust) => {
                "prepare the new CA; each member restarts once to trust it, and clients get files"
            }
            Self::Enter(Stage::Clients) => "write new files for all clients",
            Self::Enter(Stage::Switch) => {
                "change the members to the new CA, with a restart each, which cuts off old clients"
            }
            Self::Enter(Stage::Drop) => "drop the old CA; each member restarts once",
            Self::Enter(Stage::Abort) => "return to the old CA, which cuts off clients that use their new files",
            Self::EndRotation => "end the rotation",
        }
        .to_owned()
    }

    /// Makes the change in the folder, except for new certificates of the members.
    fn make(&self, inventory: &Inventory, members: &Trusted, passphrase: Option<&Passphrase>) -> Result<(), PkiError> {
        let settings = &inventory.pki;
        let now = OffsetDateTime::now_utc();
        match self {
            Self::RenewMembers | Self::RenewFound | Self::RevokeMembers(_) => Ok(()),
            Self::RenewCa => pki::renew_ca(settings, members, passphrase, now),
            Self::Revoke(name) => {
                let is_reissued = is_client_of_etcd_ha(inventory, name);
                members.record.note_serials_of(name, settings)?;
                let is_no_client = matches!(pki::require_known(settings, name), Err(PkiError::NothingToRevoke { .. }));
                let host_name = name.to_string();
                let has_left = members.record.has_leaving_member(&host_name) && inventory.host(&host_name).is_none();
                if is_no_client && has_left {
                    return Ok(());
                }
                pki::revoke(settings, name, is_reissued, passphrase, now)?;
                if is_reissued { Ok(()) } else { pki::withdraw_endpoints(settings, &members.record, name, now) }
            }
            Self::Enter(Stage::Trust) => pki::begin_rotation(settings, &inventory.cluster, members, passphrase, now),
            Self::Enter(stage) => pki::enter_stage(settings, *stage, passphrase, now),
            Self::EndRotation => pki::end_rotation(settings),
        }
    }
}

/// Gives a folder with only the CA an admin certificate, with which a rotation calls the members. A failure is only a warning,
/// since a lost key of the old CA is a reason for a rotation.
async fn store_admin_of_old_ca(fleet: &Fleet, cluster: &Cluster<'_>) {
    let Ok(pki) = fleet.controller.pki().await else { return };
    let has_admin = pki.stored_admin(OffsetDateTime::now_utc()).is_ok();
    if has_admin || cluster.trusts_none_of(pki.ca_pem()) {
        return;
    }
    if let Err(error) = fleet.controller.update_pki_folder().await {
        fleet.warn(
            "controller",
            format!("there is no admin certificate of the old CA: {}", common::error::line(&error)),
        );
    }
}

/// Issues new certificates for all members, whatever they have.
async fn renew_member_certificates(fleet: &Fleet) -> Result<(), TaskError> {
    let inputs = fleet.controller.collect_pki_inputs().await;
    let renew = move |passphrase: Option<&Passphrase>| {
        let Inventory { pki: settings, cluster, .. } = &*inputs.inventory;
        let members = inputs.list_members()?;
        let pki =
            Pki::renewed(settings, cluster, &members, &inputs.peer_name(), passphrase, OffsetDateTime::now_utc())?;
        pki.require_signed()?;
        Ok(pki)
    };
    let pki = fleet.controller.with_passphrase(renew).await?;
    fleet.controller.keep_issued(pki.into()).await
}

/// Revokes the certificates of those of the `names` that are members which have left.
async fn revoke_former_members(fleet: &Fleet, cluster: &Cluster<'_>, names: &[String]) -> Result<(), TaskError> {
    let mut keys_by_member = list_working_keys(cluster);
    keys_by_member.retain(|name, keys| names.contains(name) && !keys.serials.is_empty());
    if keys_by_member.is_empty() {
        return Ok(());
    }
    let members = keys_by_member.keys().cloned().collect();
    let serials = keys_by_member.into_values().flat_map(|keys| keys.serials).collect();
    fleet.controller.revoke_members(members, serials).await
}

/// Refuses a stage that would cut off a member or the backup job.
fn require_trusted(stage: Stage, rotation: &Rotation, cluster: &Cluster<'_>) -> Result<(), TaskError> {
    let is_new = |certificate: &str| pki::is_issued_by(certificate, &rotation.new);
    if stage == Stage::Abort
        && let Some((host, _)) =
            cluster.observed().find(|(_, facts)| facts.tls.certificates.get("peer").is_some_and(|own| is_new(own)))
    {
        return Err(RotationObstacle::HasNewCertificate { host: host.name.clone() }.into());
    }
    let backup = &cluster.inventory.backup;
    if stage == Stage::Switch
        && let Some((file, _)) = backup.client_of_job()
    {
        let path = file.display().to_string();
        let text = std::fs::read_to_string(file).map_err(|error| {
            let problem = format!("`backup.client`, `{path}`, cannot be read: {error}");
            TaskError::problem(ExitStatus::Refused, problem, "name a readable certificate of the new CA there")
        })?;
        if !is_new(&text) {
            return Err(TaskError::refused(CertificateObstacle::OldBackupClient { path }));
        }
    }
    Ok(())
}

impl ControllerTask for ChangePki {
    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        // That list can go to the hosts alone.
        if !matches!(self, Self::RevokeMembers(_)) {
            require_unfrozen(cluster, &self.summary())?;
            diagnosis::clock::require_right_clock(cluster.observed().map(|(_, facts)| facts))
                .map_err(TaskError::Refused)?;
        }
        if let Self::Revoke(_) = self
            && cluster.observed().any(|(_, facts)| facts.has_wal() && !reads_revocation_list(facts))
        {
            return Ok(Decision::one(Change::Harmless, format!("{}; each member restarts once", self.summary())));
        }
        Ok(Decision::one(Change::Harmless, self.summary()))
    }

    fn verify(&self, _cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        Ok(Decision::Nothing)
    }

    async fn apply(&self, cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        if let (Self::Enter(stage), Some(rotation)) = (self, Rotation::read(&fleet.inventory.pki)?) {
            require_trusted(*stage, &rotation, cluster)?;
        }
        let controller = &fleet.controller;
        if let Self::RevokeMembers(names) = self {
            revoke_former_members(fleet, cluster, names).await?;
            fleet.forget_certificates().await;
            return Ok(());
        }
        if matches!(self, Self::RenewMembers | Self::Revoke(_) | Self::Enter(Stage::Clients)) {
            controller.fetch_ca_key().await?;
        }
        if *self == Self::Enter(Stage::Trust) {
            store_admin_of_old_ca(fleet, cluster).await;
        }
        // Otherwise the change would drop revocations, or give a revoked client new files.
        if controller.pki().await.is_ok_and(|pki| pki.merges()) {
            controller.update_pki_folder().await?;
        }
        if let Self::Revoke(name) = self {
            revoke_former_members(fleet, cluster, &[name.to_string()]).await?;
        }
        if *self == Self::RenewFound {
            renew_adopted_certificates(fleet).await?;
            // Only a folder with the CA key has anything to issue.
            controller.keep_issued(controller.issued_pki().await?).await?;
        }
        let (change, inventory, members) = (self.clone(), fleet.inventory.clone(), cluster.trusted());
        controller.with_passphrase(move |passphrase| change.make(&inventory, &members, passphrase)).await?;
        if matches!(self, Self::RenewMembers | Self::RenewCa) {
            renew_member_certificates(fleet).await?;
        }
        fleet.forget_certificates().await;
        Ok(())
    }
}
