//! `etcd-ha certs renew`

use super::change::Change;
use crate::cli::context::Context;
use clap::Args;
use common::error::{Error, ExitStatus};
use model::inventory::Inventory;
use operations::CertificateAction;
use pki::Kind;
use time::OffsetDateTime;

#[derive(Debug, Args)]
pub(super) struct Renew {
    /// Also extend the CA, with the same key, so that all certificates stay valid. Each member restarts once.
    #[arg(long)]
    ca: bool,
    #[command(flatten)]
    change: Change,
}

impl Renew {
    pub fn run(self, context: &Context) -> Result<ExitStatus, Error> {
        let (inventory, ca) = (self.change.operation.target.load()?, self.ca);
        let notes = |inventory: &Inventory| if ca { for_clients(inventory) } else { Ok(Vec::new()) };
        self.change.run(context, inventory, "renew", CertificateAction::Renew { ca }, notes)
    }
}

/// Clients have a copy of the CA's old certificate, and their own certificates end no later than that.
fn for_clients(inventory: &Inventory) -> Result<Vec<String>, Error> {
    let (ca, file) = (inventory.pki.ca_files().certificate, inventory.shell_path());
    let mut notes = vec![format!("give every client {}: its old copy keeps its date of expiry", ca.display())];
    for info in pki::show(&inventory.pki, OffsetDateTime::now_utc())? {
        if let (Some(Kind::Client { client }), Some(details)) = (info.kind, info.details) {
            let (ends, end) =
                (if details.days_left < 0 { "ended" } else { "ends" }, pki::format_time(details.not_after));
            notes.push(format!(
                "the certificate of `{client}` {ends} on {end}; `etcd-ha certs issue -i {file} --name {client} --force` renews it"
            ));
        }
    }
    Ok(notes)
}
