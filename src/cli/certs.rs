//! `etcd-ha certs`: shows, issues, renews, revokes and verifies certificates, and replaces the CA.

mod access;
mod ca_key;
mod change;
pub(super) mod export;
mod export_password;
pub(super) mod issue;
mod renew;
mod revoke;
mod rotate_ca;
mod show;
mod verify;

use crate::cli::context::Context;
use clap::{Args, Subcommand};
use common::error::{Error, ExitStatus};

/// Show, issue, renew and revoke certificates, and replace the CA.
#[derive(Debug, Args)]
pub(super) struct Certs {
    #[command(subcommand)]
    command: CertsCommand,
}

#[derive(Debug, Subcommand)]
enum CertsCommand {
    /// List every certificate, and who has access with which rights.
    Show(show::Show),
    /// Issue a client certificate for an application.
    Issue(issue::Issue),
    /// Write a client's certificate, key and CA into one file, as PEM or PKCS#12.
    Export(export::Export),
    /// Give the members new certificates without a restart, also after they have expired.
    Renew(renew::Renew),
    /// Lock a client out, and close its connections, with one restart per member.
    Revoke(revoke::Revoke),
    /// Replace the CA without an outage, also if the PKI folder is lost.
    ///
    /// The first run has the members trust the old and a new CA, and writes new files for all clients. Once the clients use those,
    /// `--finish` drops the old CA. Each of the two restarts every member once. To change to a CA of your own, name it in
    /// `pki.ca_cert` and `pki.ca_key` first.
    RotateCa(rotate_ca::RotateCa),
    /// Encrypt the CA key with a passphrase, or change the passphrase.
    EncryptCa(ca_key::EncryptCa),
    /// Decrypt the CA key, so that everyone who can read its file can use it.
    DecryptCa(ca_key::DecryptCa),
    /// Connect to every member's client and peer port, and check the certificates that they present.
    Verify(verify::Verify),
}

impl Certs {
    pub(super) fn run(self, context: Context) -> Result<ExitStatus, Error> {
        match self.command {
            CertsCommand::Show(show) => show.run(&context),
            CertsCommand::Issue(issue) => issue.run(&context),
            CertsCommand::Export(export) => export.run(&context),
            CertsCommand::Renew(renew) => renew.run(&context),
            CertsCommand::Revoke(revoke) => revoke.run(&context),
            CertsCommand::RotateCa(rotate) => rotate.run(&context),
            CertsCommand::EncryptCa(encrypt) => encrypt.run(&context),
            CertsCommand::DecryptCa(decrypt) => decrypt.run(&context),
            CertsCommand::Verify(verify) => verify.run(&context),
        }
    }
}
