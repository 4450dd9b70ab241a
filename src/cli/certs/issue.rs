//! `etcd-ha certs issue`: a client certificate for an application.

use crate::cli::context::Context;
use crate::cli::failure::usage;
use crate::cli::flags::ca_passphrase::CaPassphrase;
use crate::cli::flags::change::{ChangeFlags, would};
use crate::cli::flags::common::OutputFormat;
use crate::cli::flags::target::Target;
use crate::cli::pki_folder;
use crate::cli::query::Query;
use crate::cli::terminal::confirm::{CONTINUE, ask_first, declined, is_yes};
use clap::Args;
use common::error::{Error, ExitStatus};
use common::units::duration;
use etcd_ha::clients::{ClientTest, test_command};
use model::desired::addresses::{client_url, endpoints};
use model::inventory::Inventory;
use pki::{self, ClientName, ClientRequest, Connected, IssuedClient, Passphrase, PkiError, format_time};
use report::table;
use serde_json::json;
use std::time::Duration;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

#[derive(Debug, Args)]
pub(super) struct Issue {
    #[command(flatten)]
    target: Target,
    /// The name of the application, also used for the files.
    #[arg(long)]
    name: ClientName,
    /// The common name, which etcd takes for the user once authentication is enabled. The default is the name. Patroni and other
    /// clients of etcd's HTTP gateway log in with a password, and need a certificate without one: `--cn ''`.
    #[arg(long, value_name = "NAME", value_parser = common_name)]
    cn: Option<String>,
    /// The validity period, for example `90d` or `12h`. The default is that of the members' certificates.
    #[arg(long, value_name = "TIME", value_parser = lifetime)]
    lifetime: Option<Duration>,
    /// Replace an existing certificate of that name, and its key.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    passphrase: CaPassphrase,
    #[command(flatten)]
    change: ChangeFlags,
}

fn common_name(text: &str) -> Result<String, &'static str> {
    if text.trim() != text || text.chars().any(char::is_control) {
        Err("a name without spaces around it is needed")
    } else if text.chars().count() > 64 {
        Err("a certificate takes 64 characters")
    } else {
        Ok(text.to_owned())
    }
}

fn lifetime(text: &str) -> Result<Duration, &'static str> {
    match duration(text) {
        Some(time) if time < Duration::from_secs(60) => Err("a minute is the least"),
        Some(time) => Ok(time),
        None => Err("a whole number and a unit are needed: `30m`, `12h`, `90d`"),
    }
}

impl Issue {
    pub(super) fn run(self, context: &Context) -> Result<ExitStatus, Error> {
        let mut inventory = self.target.load()?;
        let name = self.name.to_string();
        let declared_name = inventory.users.find_client(&name).map(|client| client.common_name().to_owned());
        let request = ClientRequest {
            name: self.name,
            common_name: self.cn.or(declared_name),
            lifetime: self.lifetime,
            replace: self.force,
        };
        require_issuable(context, &inventory, &request)?;
        let file = pki::client_files(&inventory.pki, &request.name).certificate;
        let change = format!("{} {} and its key", if file.exists() { "replace" } else { "issue" }, file.display());
        if self.change.dry_run {
            return would(context, &change);
        }
        if file.exists() && self.change.asks(context, &inventory) {
            let question = format!("This will {change}.\n{CONTINUE}");
            if !is_yes(&ask_first(context, &mut inventory, "certs issue --force", "use `--yes`", &question)?) {
                return Ok(declined(&context.output));
            }
        }
        let issued = issue(context, &inventory, &request, &self.passphrase)?;
        note_endpoints(&inventory, &request.name)?;
        let query = Query { command: Some("certs issue"), ..pki_folder::query(&self.target) };
        let action = format!("issue a certificate for `{name}`");
        let has_new_certificate = true;
        let recorded = pki_folder::record_clients(context, query, &inventory, Some(&action), has_new_certificate);
        let needs = [
            ("certificate", issued.certificate.display().to_string()),
            ("key", issued.key.display().to_string()),
            ("CA", pki::client_files(&inventory.pki, &request.name).ca.display().to_string()),
            ("endpoints", endpoints(&inventory.hosts)),
            ("test it", test_command(&inventory, &request.name, ClientTest::User)),
        ];
        match context.global.output {
            OutputFormat::Json => context.output.out(&as_json(&name, &issued))?,
            _ => context.output.err(&format!(
                "issued a client certificate with {}, valid until {}\n{}{}\n",
                match issued.common_name.as_str() {
                    "" => "no common name".to_owned(),
                    name => format!("the common name `{name}`"),
                },
                format_time(issued.not_after),
                table(&needs.map(|(what, value)| vec![format!("  {what}"), value])),
                pki_folder::changed(&inventory),
            )),
        }
        // The user needs the paths of the files in any case.
        recorded?;
        Ok(ExitStatus::Done)
    }
}

/// Notes the endpoints that a new client is given, so that no later run takes all of them away. A renewal changes no record.
fn note_endpoints(inventory: &Inventory, name: &ClientName) -> Result<(), PkiError> {
    if Connected::all(&inventory.pki)?.iter().any(|client| client.name == *name) {
        return Ok(());
    }
    let endpoints = inventory.hosts.iter().map(client_url).collect();
    let client = Connected { name: name.clone(), kind: Connected::CERTIFICATE.to_owned(), endpoints };
    client.write(&inventory.pki)?;
    pki::note_endpoint_times(&inventory.pki, &[client], OffsetDateTime::now_utc())
}

/// Refuses what [`issue`] would refuse.
pub(crate) fn require_issuable(context: &Context, inventory: &Inventory, request: &ClientRequest) -> Result<(), Error> {
    if request.name.is_admin() {
        let hint = "`etcd-ha deploy` issues and renews it; `etcd-ha certs export` exports it";
        return Err(usage("`admin` is the name of the administrator's own certificate", hint));
    }
    let common_name = request.common_name.clone().unwrap_or_else(|| request.name.to_string());
    if inventory.hosts.iter().any(|host| host.name == common_name) {
        return Err(usage(
            format!("`{common_name}` is the name of a host, so it cannot be a client's common name"),
            "give another one with `--cn`: with etcd's authentication on, some clients without a password are taken for \
             the user that is named like a host",
        ));
    }
    pki_folder::require_unfrozen(context, inventory, &format!("issue a certificate for `{}`", request.name))?;
    Ok(pki::require_issuable(&inventory.pki, request, OffsetDateTime::now_utc())?)
}

/// Issues a client certificate, and asks for the CA key's passphrase if necessary. Prints warnings.
pub(crate) fn issue(
    context: &Context,
    inventory: &Inventory,
    request: &ClientRequest,
    passphrase: &CaPassphrase,
) -> Result<IssuedClient, Error> {
    require_issuable(context, inventory, request)?;
    pki_folder::require_right_clock(context, inventory)?;
    let now = OffsetDateTime::now_utc();
    let issue = |passphrase: Option<&Passphrase>| pki::issue_client(&inventory.pki, request, passphrase, now);
    let issued = match issue(None) {
        Err(PkiError::NoPassphrase(wanted)) => {
            passphrase.with(context, &wanted.key, |passphrase| issue(Some(passphrase)))?.1
        }
        issued => issued?,
    };
    for warning in warnings(&issued) {
        context.output.warn(&warning);
    }
    Ok(issued)
}

fn warnings(issued: &IssuedClient) -> Vec<String> {
    let mut warnings = Vec::new();
    if issued.common_name == "root" {
        warnings.push(
            "etcd takes clients with this certificate for `root`, who has all rights once authentication is enabled"
                .to_owned(),
        );
    }
    if issued.expires_with_ca {
        warnings.push(format!("the certificate ends with its CA, on {}", format_time(issued.not_after)));
    }
    if let Some(end) = issued.replaced {
        warnings.push(format!(
            "the replaced certificate is accepted until {}; `etcd-ha certs revoke` locks out both",
            format_time(end)
        ));
    }
    warnings
}

fn as_json(name: &str, issued: &IssuedClient) -> String {
    let line = json!({
        "v": 1,
        "name": name,
        "common_name": issued.common_name,
        "certificate": issued.certificate,
        "key": issued.key,
        "not_after": issued.not_after.format(&Rfc3339).ok(),
        "pki_changed": true,
    });
    report::json(&line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_names_and_lifetimes() {
        for (text, good) in [("app1", true), ("Ä b", true), ("", true), (" a", false), ("a\n", false), ("a\tb", false)]
        {
            assert_eq!(common_name(text).is_ok(), good, "{text:?}");
        }
        assert!(common_name(&"ü".repeat(64)).is_ok());
        assert!(common_name(&"ü".repeat(65)).is_err());
        for (text, want) in [
            ("90d", Ok(90 * 86_400)),
            ("1m", Ok(60)),
            ("59s", Err("a minute is the least")),
            ("90", Err("a whole number and a unit are needed: `30m`, `12h`, `90d`")),
            ("-1d", Err("a whole number and a unit are needed: `30m`, `12h`, `90d`")),
        ] {
            assert_eq!(lifetime(text), want.map(Duration::from_secs), "{text}");
        }
    }
}
