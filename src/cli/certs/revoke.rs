//! `etcd-ha certs revoke`

use super::change::Change;
use crate::cli::context::Context;
use crate::cli::pki_folder::briefly;
use clap::Args;
use common::error::{Error, ExitStatus};
use diagnosis::refusal::{CertificateObstacle, Refusal};
use model::inventory::Inventory;
use operations::CertificateAction;
use operations::files::is_client_of_etcd_ha;
use pki::{ClientName, PkiError, Rotation, Stage};

#[derive(Debug, Args)]
pub(super) struct Revoke {
    /// The client's name in `certs issue` or `connect`, `admin`, or a member that has left. All certificates that it has had are revoked.
    name: ClientName,
    #[command(flatten)]
    change: Change,
}

impl Revoke {
    pub fn run(self, context: &Context) -> Result<ExitStatus, Error> {
        let (inventory, name) = (self.change.operation.target.load()?, self.name);
        match pki::require_known(&inventory.pki, &name) {
            // Another copy of the folder may have issued it.
            Err(error @ PkiError::NothingToRevoke { .. }) => {
                let rotation = Rotation::read(&inventory.pki)?.map(|rotation| rotation.stage);
                let answers = briefly(context, self.change.operation.query(), &inventory, async |hosts| {
                    let is_former_member = hosts.know_former_member(&name.to_string()).await;
                    let gap = hosts.find_record_gap(rotation == Some(Stage::Drop)).await;
                    (hosts.know_client(&name).await, is_former_member, gap)
                });
                if answers.is_none() {
                    context
                        .output
                        .warn("the hosts could not be asked whether another copy of the PKI folder has issued it");
                }
                let (is_recorded, is_former_member, gap) = answers.unwrap_or_default();
                if is_former_member && !is_recorded {
                    let notes = |_: &Inventory| Ok(vec![format!("the recorded certificates of `{name}` are revoked")]);
                    return self.change.run(
                        context,
                        inventory,
                        "revoke",
                        CertificateAction::Revoke(name.clone()),
                        notes,
                    );
                }
                if !is_recorded {
                    let Some(gap) = gap else { return Err(error.into()) };
                    context.output.err(&Error::from(error).render());
                    let (name, is_rotating, file) = (name.to_string(), rotation.is_some(), inventory.shell_path());
                    let obstacle = CertificateObstacle::UnrecordedCertificates { name, gap, is_rotating, file };
                    return Err(Refusal::from(obstacle).into());
                }
            }
            known => known?,
        }
        let has_password = pki::client_files(&inventory.pki, &name).login_file().exists();
        let notes = |inventory: &Inventory| Ok(describe_result(inventory, &name, has_password));
        self.change.run(context, inventory, "revoke", CertificateAction::Revoke(name.clone()), notes)
    }
}

/// Says how the client gets back in, or how to keep it out if it has a password. `has_login_file` shows a password from `connect`.
fn describe_result(inventory: &Inventory, name: &ClientName, has_login_file: bool) -> Vec<String> {
    let file = inventory.shell_path();
    let declared = inventory.users.find_client(&name.to_string());
    if declared.is_some_and(|client| client.is_absent) {
        return vec![format!("`{name}` is revoked; its user and any password end with the deploy of `absent: true`")];
    }
    let next = if is_client_of_etcd_ha(inventory, name) {
        "etcd-ha has a new certificate under that name".to_owned()
    } else {
        format!("`etcd-ha certs issue -i {file} --name {name}` issues a new certificate")
    };
    let mut notes = vec![format!("`{name}` is revoked; {next}")];
    match declared {
        // The next deploy would add a deleted user again.
        Some(client) if client.password.is_some() || has_login_file => notes.push(format!(
            "its password stays valid until you deploy another one, or `absent: true` in `clients.{}`",
            client.name
        )),
        None if has_login_file => {
            notes.push(format!("its password stays valid until `etcd-ha etcdctl -i {file} user delete {name}`"));
        }
        _ => {}
    }
    notes
}
