//! `etcd-ha certs encrypt-ca` and `etcd-ha certs decrypt-ca`.

use crate::cli::context::Context;
use crate::cli::flags::ca_passphrase::{CaPassphrase, NewCaPassphrase};
use crate::cli::flags::change::{ChangeFlags, would};
use crate::cli::flags::common::OutputFormat;
use crate::cli::flags::target::Target;
use crate::cli::pki_folder::{changed, require_unfrozen};
use clap::Args;
use common::error::{Error, ExitStatus};
use model::inventory::Inventory;
use pki::{CaKey, Passphrase};
use serde_json::json;
use std::path::Path;

#[derive(Debug, Args)]
pub(super) struct EncryptCa {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    passphrase: CaPassphrase,
    #[command(flatten)]
    new: NewCaPassphrase,
    #[command(flatten)]
    change: ChangeFlags,
}

#[derive(Debug, Args)]
pub(super) struct DecryptCa {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    passphrase: CaPassphrase,
    #[command(flatten)]
    change: ChangeFlags,
}

/// The current passphrase, or `None` if the key is not encrypted.
fn current(context: &Context, key: &CaKey, passphrase: &CaPassphrase) -> Result<Option<Passphrase>, Error> {
    if !key.encrypted {
        return Ok(None);
    }
    let (passphrase, ()) = passphrase.with(context, key.path(), |passphrase| key.check(passphrase))?;
    Ok(Some(passphrase))
}

impl EncryptCa {
    pub(super) fn run(self, context: &Context) -> Result<ExitStatus, Error> {
        let inventory = self.target.load()?;
        require_unfrozen(context, &inventory, "write the CA key again")?;
        let key = CaKey::read(&inventory.pki)?;
        if self.change.dry_run {
            return would(context, &format!("encrypt {} with a new passphrase", key.path().display()));
        }
        let old = current(context, &key, &self.passphrase)?;
        let new = self.new.read(context, key.path())?;
        key.rewrite(old.as_ref(), Some(&new))?;
        let message = if old.is_some() {
            "encrypted under the new passphrase; older copies have the old one"
        } else {
            "encrypted; older copies, for example in backups, are not"
        };
        report(context, key.path(), true, message, Some(&inventory))
    }
}

impl DecryptCa {
    pub(super) fn run(self, context: &Context) -> Result<ExitStatus, Error> {
        let inventory = self.target.load()?;
        require_unfrozen(context, &inventory, "write the CA key again")?;
        let key = CaKey::read(&inventory.pki)?;
        if self.change.dry_run && key.encrypted {
            return would(context, &format!("decrypt {}", key.path().display()));
        }
        let Some(old) = current(context, &key, &self.passphrase)? else {
            return report(context, key.path(), false, "not encrypted, nothing to do", None);
        };
        key.rewrite(Some(&old), None)?;
        report(
            context,
            key.path(),
            false,
            "no longer encrypted: everyone who can read the file can issue certificates",
            Some(&inventory),
        )
    }
}

/// `rewritten` is the inventory if its key has changed.
fn report(
    context: &Context,
    key: &Path,
    encrypted: bool,
    message: &str,
    rewritten: Option<&Inventory>,
) -> Result<ExitStatus, Error> {
    let note =
        rewritten.filter(|inventory| key.starts_with(&inventory.pki.dir)).map(|inventory| changed(inventory) + "\n");
    match context.global.output {
        OutputFormat::Json => {
            context.output.out(&format!(
                "{}\n",
                json!({ "v": 1, "key": key, "encrypted": encrypted, "pki_changed": note.is_some() })
            ))?;
        }
        _ => context.output.err(&format!("{}: {message}\n{}", key.display(), note.unwrap_or_default())),
    }
    Ok(ExitStatus::Done)
}
