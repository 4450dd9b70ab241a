//! `etcd-ha certs rotate-ca`

use super::change::Change;
use crate::cli::context::Context;
use crate::cli::terminal::confirm::{ask_first, is_yes};
use clap::Args;
use common::error::{Error, ExitStatus};
use model::inventory::{Confirm, Inventory};
use operations::CertificateAction;
use pki::{ClientName, Stage};

#[derive(Debug, Args)]
pub(super) struct RotateCa {
    /// Change the members to certificates of the new CA, and drop the old one. Clients without their new files are cut off.
    #[arg(long)]
    finish: bool,
    /// Return to the old CA instead of finishing. Clients with their new files are cut off.
    #[arg(long, conflicts_with = "finish")]
    abort: bool,
    /// Begin a rotation in the place of one that another PKI folder has begun, if that folder is lost.
    #[arg(long, conflicts_with_all = ["finish", "abort"])]
    supersede: bool,
    /// Finish although the hosts have recorded clients for which this PKI folder has no new files.
    #[arg(long, requires = "finish")]
    cut_off_clients: bool,
    #[command(flatten)]
    change: Change,
}

impl RotateCa {
    pub fn run(mut self, context: &Context) -> Result<ExitStatus, Error> {
        let mut inventory = self.change.operation.target.load()?;
        let (before, clients) = (Stage::read(&inventory.pki)?, pki::client_names(&inventory.pki)?);
        if self.finish && before == Some(Stage::Clients) && !self.change.operation.yes && !self.change.rolling.dry_run {
            let question = format!(
                "{}\nEvery client with its old files is cut off permanently. Do all clients use their new files? [y/N] ",
                client_files(&inventory)?.join("\n")
            );
            let instead = "without a terminal, confirm with `--yes` that all clients use their new files";
            if !is_yes(&ask_first(context, &mut inventory, "certs rotate-ca --finish", instead, &question)?) {
                context.output.err("Nothing was changed.\n");
                return Ok(ExitStatus::Interrupted);
            }
            // With `confirm: always`, the plan and its question follow.
            self.change.operation.yes = inventory.confirm == Confirm::Auto;
        }
        self.change.cuts_off_clients = self.cut_off_clients;
        let action = match (self.finish, self.abort) {
            (true, _) => CertificateAction::Finish,
            (_, true) => CertificateAction::Abort,
            _ if self.supersede => CertificateAction::Supersede,
            _ => CertificateAction::Rotate,
        };
        self.change.run(context, inventory, "rotate-ca", action.clone(), |inventory| {
            notes(inventory, &action, before, &clients)
        })
    }
}

/// A line for each client, with its files.
fn client_files(inventory: &Inventory) -> Result<Vec<String>, Error> {
    let names = pki::client_names(&inventory.pki)?;
    let width = names.iter().map(String::len).max().unwrap_or_default();
    let line = |name: &String| {
        let files = pki::client_files(&inventory.pki, &name.parse::<ClientName>().ok()?);
        let (ca, certificate, key) = (files.ca.display(), files.certificate.display(), files.key.display());
        files.certificate.exists().then(|| format!("  {name:width$}  {ca}  {certificate}  {key}"))
    };
    Ok(names.iter().filter_map(line).collect())
}

/// What the user has to do after a run that began at the stage `before`, with these clients.
fn notes(
    inventory: &Inventory,
    action: &CertificateAction,
    before: Option<Stage>,
    clients: &[String],
) -> Result<Vec<String>, Error> {
    let (file, ca) = (inventory.shell_path(), inventory.pki.ca_files().certificate);
    let hand_out = |which: &str| -> Result<Vec<String>, Error> {
        let first =
            format!("give {which} its CA file, certificate and key in place of those that it has, and restart it:");
        Ok([first].into_iter().chain(client_files(inventory)?).collect())
    };
    let others = format!("a client that is not listed needs `etcd-ha certs issue -i {file} --name NAME`");
    Ok(match (action, before, Stage::read(&inventory.pki)?) {
        (_, _, Some(_)) => {
            let finish = format!("the members trust both CAs until `etcd-ha certs rotate-ca -i {file} --finish`");
            [hand_out("each client")?, vec![others, finish]].concat()
        }
        (CertificateAction::Finish | CertificateAction::Abort, None, None) => Vec::new(),
        (CertificateAction::Abort, ..) => {
            let (mut notes, names) =
                (vec!["the members trust only the old CA again".to_owned()], pki::client_names(&inventory.pki)?);
            if client_files(inventory)?.is_empty() {
                notes.push(format!(
                    "the PKI folder has no CA of theirs; `etcd-ha certs rotate-ca -i {file}` makes a new one"
                ));
            } else if inventory.pki.external_ca.is_some() {
                notes.push(
                    "set `pki.ca_cert` and `pki.ca_key` back as they were, and give clients their old files".to_owned(),
                );
            } else {
                notes.extend(hand_out("each client with new files")?);
            }
            let lost = clients.iter().filter(|name| !names.contains(name));
            notes.extend(
                lost.map(|name| format!("`{name}` has only had a certificate of the new CA, and needs another one")),
            );
            notes
        }
        (CertificateAction::Finish, ..) => {
            let narrow =
                format!("clients still trust the old CA: give them {}, which has only the new one", ca.display());
            vec!["the members trust only the new CA".to_owned(), narrow]
        }
        _ => [vec!["the members trust only the new CA".to_owned()], hand_out("each client")?, vec![others]].concat(),
    })
}
