//! What the subcommands for applications share: the client's certificate, and the record of its endpoints.

use crate::cli::certs::export::client_certificate;
use crate::cli::certs::issue::{issue, require_issuable};
use crate::cli::context::Context;
use crate::cli::flags::ca_passphrase::CaPassphrase;
use crate::cli::flags::change::ChangeFlags;
use crate::cli::pki_folder::{briefly, changed, record_clients, require_unfrozen};
use crate::cli::query::Query;
use common::error::{Error, ExitStatus, line};
use diagnosis::refusal::CertificateObstacle;
use etcd::options::GATEWAY_OPTION;
use etcd_ha::clients::prometheus::scrape_url;
use hosts::fleet::TaskError;
use model::desired::addresses::client_url;
use model::inventory::Inventory;
use operations::files::ca_without_client_certificate;
use pki::{ClientName, ClientRequest, Connected, Fingerprint, Mark, PkiError};
use report::Detail;
use serde_json::json;
use std::cell::Cell;
use std::path::Path;
use time::OffsetDateTime;

/// A run of `connect` for one client.
pub(super) struct Connecting<'a> {
    pub context: &'a Context,
    pub inventory: &'a Inventory,
    pub query: Query,
    pub change: ChangeFlags,
    /// Whether the PKI folder shows an earlier run of this subcommand for the client.
    pub is_recorded: bool,
    pub client: Connected,
    folder: Fingerprint,
    has_unrecorded_certificate: Cell<bool>,
}

impl<'a> Connecting<'a> {
    /// `kind` is the subcommand.
    pub fn begin(
        context: &'a Context,
        inventory: &'a Inventory,
        query: Query,
        name: &ClientName,
        kind: &str,
        change: ChangeFlags,
    ) -> Result<Self, Error> {
        let endpoint = if kind == "prometheus" { scrape_url } else { client_url };
        let client = Connected {
            name: name.clone(),
            kind: kind.to_owned(),
            endpoints: inventory.hosts.iter().map(endpoint).collect(),
        };
        let records = Connected::all(&inventory.pki).unwrap_or_default();
        let is_of_kind =
            |record: &Connected| record.kind == kind || (kind == "client" && record.kind == Connected::CERTIFICATE);
        let is_recorded = records.iter().any(|record| record.name == *name && is_of_kind(record));
        if !records.contains(&client) {
            require_unfrozen(context, inventory, &format!("note the endpoints of `{name}`"))?;
            // Of two records of a client, the later one counts.
            crate::cli::pki_folder::require_right_clock(context, inventory)?;
        }
        Ok(Self {
            context,
            inventory,
            query,
            change,
            is_recorded,
            client,
            folder: Fingerprint::of(&inventory.pki),
            has_unrecorded_certificate: Cell::new(false),
        })
    }

    /// Issues the client's certificate if there is none, and returns its common name, which may be empty. `common_name` is that of
    /// a new certificate; the default is the client's name.
    pub fn certificate(&self, common_name: Option<&str>, passphrase: &CaPassphrase) -> Result<String, Error> {
        let (context, inventory, name) = (self.context, self.inventory, &self.client.name);
        if !inventory.serves_https() {
            context
                .output
                .warn("the cluster serves clients without TLS; `tls: { clients: both }` in the inventory adds it");
            return Ok(String::new());
        }
        let common_name = match client_certificate(context, inventory, name) {
            Ok(client) if pki::is_revoked(&inventory.pki, &client) => {
                return Err(TaskError::refused(CertificateObstacle::ClientRevoked {
                    name: name.to_string(),
                    file: inventory.shell_path(),
                })
                .into());
            }
            Ok(client) => {
                require_present_ca(inventory, &client)?;
                client.common_name
            }
            Err(PkiError::NoClient { .. } | PkiError::NoCaKey(_))
                if inventory.orders_certificates() && inventory.pki.is_without_ca_key() =>
            {
                let common_name = common_name.map_or_else(|| name.to_string(), str::to_owned);
                context.output.warn(&order(inventory, name, &common_name));
                common_name
            }
            Err(PkiError::NoClient { .. }) => {
                let common_name = common_name.map(str::to_owned);
                let request = ClientRequest { name: name.clone(), common_name, lifetime: None, replace: false };
                if self.change.dry_run {
                    require_issuable(context, inventory, &request)?;
                    context.output.err(&format!("would issue a client certificate for `{name}`\n"));
                    return Ok(request.common_name.unwrap_or_else(|| name.to_string()));
                }
                let issued = issue(context, inventory, &request, passphrase)?;
                self.has_unrecorded_certificate.set(true);
                context.output.err(&format!("issued the client certificate {}\n", issued.certificate.display()));
                issued.common_name
            }
            Err(error) => return Err(error.into()),
        };
        if inventory.users.auth_enabled != Some(true) {
            context
                .output
                .warn("unless authentication is enabled in etcd, every client certificate can read and write all keys");
        }
        Ok(common_name)
    }

    /// Warns if the inventory turns etcd's HTTP gateway off on any member. A client of the gateway gets only status 404 there.
    pub fn warn_if_gateway_is_off(&self) {
        let mut host_names = Vec::new();
        for host in &self.inventory.hosts {
            if host.settings.get(GATEWAY_OPTION).is_some_and(|value| value == "false") {
                host_names.push(host.name.as_str());
            }
        }
        if !host_names.is_empty() {
            self.context.output.warn(&format!(
                "this client needs the HTTP gateway, which is off on {}; delete `{GATEWAY_OPTION}` from the inventory, and deploy",
                host_names.join(", ")
            ));
        }
    }

    /// Refuses a certificate with a common name, for a client of etcd's HTTP gateway.
    pub fn require_no_common_name(&self, common_name: &str) -> Result<(), Error> {
        if common_name.is_empty() {
            return Ok(());
        }
        let name = &self.client.name;
        Err(TaskError::refused(CertificateObstacle::GatewayRefusesName {
            name: name.to_string(),
            common_name: common_name.to_string(),
        })
        .into())
    }

    /// Prints the client's configuration. `configuration` is `None` if it contains a password; it is then only in the client's
    /// private file. JSON has the endpoints and the files in either case.
    pub fn print_configuration(&self, configuration: Option<&str>) -> Result<(), Error> {
        if !self.context.is_json() {
            self.context.output.out(configuration.unwrap_or_default())?;
            return Ok(());
        }
        let files = pki::client_files(&self.inventory.pki, &self.client.name);
        let ca = ca_without_client_certificate(self.inventory).unwrap_or_else(|| files.ca.clone());
        let if_present = |file: &Path| file.exists().then(|| file.display().to_string());
        let answer = json!({
            "v": 1,
            "cluster": self.inventory.cluster,
            "name": self.client.name.to_string(),
            "endpoints": self.client.endpoints,
            "ca": if_present(&ca),
            "certificate": if_present(&files.certificate),
            "key": if_present(&files.key),
            "login": if_present(&files.login_file()),
            "configuration": configuration,
        });
        self.context.output.out(&report::json(&answer))?;
        Ok(())
    }

    /// Notes which endpoints the client is given, so that later changes of the members can spare it.
    pub fn finish(self) -> Result<ExitStatus, Error> {
        let (output, settings) = (&self.context.output, &self.inventory.pki);
        if self.change.dry_run {
            output.err("would note the client's endpoints; nothing was changed\n");
            return Ok(ExitStatus::Done);
        }
        if let Err(error) = self.write_endpoints() {
            output.warn(&format!("the client's endpoints are not recorded: {}", line(&error)));
        }
        if self.folder == Fingerprint::of(settings) {
            if Mark::Unrecorded.is_set(settings) {
                let has_new_certificate = true;
                record_clients(self.context, self.query.clone(), self.inventory, None, has_new_certificate)?;
            }
            return Ok(ExitStatus::Done);
        }
        let recorded = self.record_on_hosts();
        // With the record on the hosts, a certificate can be issued again. A password is only in the folder.
        let has_password = pki::client_files(settings, &self.client.name).login_file().exists();
        if has_password || recorded.is_err() || self.context.global.detail() >= Detail::Tasks {
            output.err(&(changed(self.inventory) + "\n"));
        }
        recorded?;
        Ok(ExitStatus::Done)
    }

    /// Writes the client's endpoints into the PKI folder. A frozen folder has them already, or the run was refused.
    fn write_endpoints(&self) -> Result<(), PkiError> {
        if self.context.global.frozen_pki {
            return Ok(());
        }
        self.client.write(&self.inventory.pki)?;
        pki::note_endpoint_times(&self.inventory.pki, std::slice::from_ref(&self.client), OffsetDateTime::now_utc())
    }

    /// Has the hosts record the client, and this run.
    fn record_on_hosts(&self) -> Result<(), Error> {
        let has_new_certificate = self.has_unrecorded_certificate.take();
        let gift = if has_new_certificate { "a new certificate and the endpoints" } else { "the endpoints" };
        let action = format!("give the client `{}` {gift}", self.client.name);
        let query = Query { command: Some("connect"), ..self.query.clone() };
        record_clients(self.context, query, self.inventory, Some(&action), has_new_certificate)
    }

    /// Whether the hosts have recorded an earlier run for this client, from another copy of the PKI folder.
    pub fn is_recorded_on_hosts(&self) -> bool {
        let clients =
            briefly(self.context, self.query.clone(), self.inventory, async |hosts| hosts.list_clients().await);
        clients.unwrap_or_default().iter().any(|client| client.is_same_client(&self.client))
    }
}

impl Drop for Connecting<'_> {
    /// A certificate stays valid if a later step fails, so colleagues have to be able to revoke it.
    fn drop(&mut self) {
        if self.has_unrecorded_certificate.get()
            && let Err(error) = self.record_on_hosts()
        {
            self.context.output.warn(&error.line());
        }
    }
}

/// Refuses a client's certificate if the cluster's CA has been replaced since, and etcd-ha can issue another one.
pub(super) fn require_present_ca(inventory: &Inventory, client: &pki::ClientCertificate) -> Result<(), Error> {
    let is_trusted = pki::chains_to(&client.pair.certificate, &client.ca);
    if is_trusted || inventory.pki.is_without_ca_key() {
        return Ok(());
    }
    let name = &client.name;
    let problem = format!("the members do not accept the certificate of `{name}` in this PKI folder");
    let hint = format!("`etcd-ha certs issue -i {} --name {name} --force` replaces it", inventory.shell_path());
    Err(TaskError::problem(ExitStatus::Refused, problem, hint).into())
}

/// What to ask the CA for, and where the printed configuration expects it.
fn order(inventory: &Inventory, name: &ClientName, common_name: &str) -> String {
    let subject =
        if common_name.is_empty() { "no common name".to_owned() } else { format!("the common name `{common_name}`") };
    let files = pki::client_files(&inventory.pki, name);
    format!(
        "this machine has no CA key, so order a certificate with the usage clientAuth and {subject}; save it as `{}`, its key as `{}`, \
         and the CA's certificate as `{}`",
        files.certificate.display(),
        files.key.display(),
        files.ca.display()
    )
}
