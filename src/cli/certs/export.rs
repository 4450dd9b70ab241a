//! `etcd-ha certs export`: a client's certificate, key and CA in one file.

use crate::cli::certs::export_password::ExportPassword;
use crate::cli::context::Context;
use crate::cli::failure::{IoFailure, usage};
use crate::cli::flags::change::{ChangeFlags, would};
use crate::cli::flags::common::OutputFormat;
use crate::cli::flags::target::Target;
use clap::{Args, ValueEnum};
use common::error::{Error, ExitStatus};
use common::files::create_ignored_folder;
use model::inventory::Inventory;
use pki::{ClientCertificate, ClientName, PkiError};
use serde_json::json;
use std::io;
use std::path::{Path, PathBuf};
use time::OffsetDateTime;

#[derive(Debug, Args)]
pub(super) struct Export {
    #[command(flatten)]
    target: Target,
    /// `admin`, or the name of an issued client certificate.
    #[arg(long, default_value = "admin")]
    name: ClientName,
    /// The format of the file.
    #[arg(long, value_enum, default_value_t = Format::Pem)]
    format: Format,
    /// The file to write; `-` is stdout. The default is NAME.pem or NAME.p12 in the folder `CLUSTER.exports` beside the inventory,
    /// which git ignores.
    #[arg(long, value_name = "PATH")]
    to: Option<PathBuf>,
    /// Replace an existing file.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    password: ExportPassword,
    #[command(flatten)]
    change: ChangeFlags,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Format {
    /// Certificate, key and CA as PEM text.
    Pem,
    /// The same as PKCS#12 with a password, for Java, browsers and Windows.
    Pkcs12,
}

/// Reads a client certificate, and prints the warnings about it.
pub(crate) fn client_certificate(
    context: &Context,
    inventory: &Inventory,
    name: &ClientName,
) -> Result<ClientCertificate, PkiError> {
    if name.is_admin() {
        crate::cli::pki_folder::issue_missing_admin(context, inventory)?;
    }
    let client = pki::client_certificate(&inventory.pki, name, OffsetDateTime::now_utc())?;
    for warning in &client.warnings {
        context.output.warn(warning);
    }
    Ok(client)
}

fn exists(path: &Path) -> Error {
    let hint = "nothing was overwritten; `--force` does so, `--to` names another file";
    usage(format!("`{}` is there already", path.display()), hint)
}

impl Export {
    pub(super) fn run(self, context: &Context) -> Result<ExitStatus, Error> {
        let (format, suffix) = match self.format {
            Format::Pem if self.password.is_given() => {
                let hint = "the key in a PEM file is not encrypted, because few programs could read it";
                return Err(usage("a password needs `--format pkcs12`", hint));
            }
            Format::Pem => ("pem", "pem"),
            Format::Pkcs12 => ("pkcs12", "p12"),
        };
        let to_stdout = self.to.as_deref() == Some(Path::new("-"));
        if to_stdout && context.around.stdout_tty {
            let hint = "name a file with `--to`, or send the output into a file or a pipe";
            return Err(usage("a private key is not written to a terminal", hint));
        }
        let inventory = self.target.load()?;
        let default_folder = inventory.path.with_file_name(format!("{}.exports", inventory.cluster));
        let to = self.to.clone().unwrap_or_else(|| default_folder.join(format!("{}.{suffix}", self.name)));
        // Before the user types a password.
        if !to_stdout && !self.force && to.symlink_metadata().is_ok() {
            return Err(exists(&to));
        }
        let client = client_certificate(context, &inventory, &self.name)?;
        if self.change.dry_run {
            return would(
                context,
                &format!("write the certificate, key and CA of `{}` to `{}`", self.name, to.display()),
            );
        }
        let bundle = match self.format {
            Format::Pem => pki::pem_bundle(&client),
            Format::Pkcs12 => pki::pkcs12(&client, &self.password.read(context)?)?,
        };
        if to_stdout {
            context.output.pass(&bundle)?;
            return Ok(ExitStatus::Done);
        }
        if self.to.is_none() {
            create_ignored_folder(&default_folder).map_err(|source| IoFailure::writing(&default_folder, source))?;
        }
        pki::write_private_file(&to, &bundle, self.force).map_err(|error| match error {
            PkiError::Write { path, source } if source.kind() == io::ErrorKind::AlreadyExists => exists(&path),
            other => other.into(),
        })?;
        let encrypted = self.format == Format::Pkcs12 && !self.password.no_export_pass;
        match context.global.output {
            OutputFormat::Json => {
                let line = json!({ "v": 1, "name": self.name.to_string(), "format": format, "file": to });
                context.output.out(&report::json(&line))?;
            }
            _ => context.output.err(&format!(
                "wrote {}: certificate, key and CA of `{}`{}\n",
                to.display(),
                self.name,
                if encrypted { "" } else { "; its key is not encrypted" }
            )),
        }
        Ok(ExitStatus::Done)
    }
}
