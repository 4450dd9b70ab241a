//! `etcd-ha certs`: shows, issues, exports and verifies certificates.

mod ca_key;
pub(super) mod export;
mod export_password;
pub(super) mod issue;
mod refused;
mod show;
mod verify;

use crate::cli::context::Context;
use clap::{Args, Subcommand};
use common::error::{Error, ExitStatus};

/// Show, issue and export certificates, and check those that the members serve.
#[derive(Debug, Args)]
pub(super) struct Certs {
    #[command(subcommand)]
    command: CertsCommand,
}

#[derive(Debug, Subcommand)]
enum CertsCommand {
    /// List every certificate: subject, names, issuer, days left.
    Show(show::Show),
    /// Issue a client certificate for an application.
    Issue(issue::Issue),
    /// Write a client's certificate, key and CA into one file, as PEM or PKCS#12.
    Export(export::Export),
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
            CertsCommand::EncryptCa(encrypt) => encrypt.run(&context),
            CertsCommand::DecryptCa(decrypt) => decrypt.run(&context),
            CertsCommand::Verify(verify) => verify.run(&context),
        }
    }
}
