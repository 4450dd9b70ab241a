//! `etcd-ha connect prometheus`

use crate::cli::connect::all_keys::AllKeys;
use crate::cli::connect::client::Connecting;
use crate::cli::context::Context;
use crate::cli::flags::ca_passphrase::CaPassphrase;
use crate::cli::flags::change::ChangeFlags;
use crate::cli::flags::target::Target;
use crate::cli::pki_folder::query;
use clap::Args;
use common::error::{Error, ExitStatus};
use common::url_login::require_clear_login;
use etcd_ha::clients::dashboard;
use etcd_ha::clients::prometheus::{RULES, rules_with_links, scrape_config};
use pki::ClientName;
use url::Url;

/// Print the configuration with which Prometheus scrapes the members.
#[derive(Debug, Args)]
#[command(after_help = "Use:
  etcd-ha connect prometheus            for `scrape_configs` in prometheus.yml
  etcd-ha connect prometheus --rules    for a file of `rule_files`
  etcd-ha connect prometheus --dashboard >etcd.json    to import in Grafana")]
pub(super) struct Prometheus {
    #[command(flatten)]
    target: Target,
    /// The client certificate of Prometheus. It is issued if there is none.
    #[arg(long, default_value = "prometheus")]
    name: ClientName,
    /// Print alert rules instead.
    #[arg(long)]
    rules: bool,
    /// Where your team reads the manual's page on alerts. Each rule then links to its section, in `runbook_url`.
    #[arg(long, value_name = "URL", requires = "rules", conflicts_with = "dashboard", value_parser = web_address)]
    runbook: Option<Url>,
    /// Print a Grafana dashboard instead.
    #[arg(long, conflicts_with = "rules")]
    dashboard: bool,
    #[command(flatten)]
    all_keys: AllKeys,
    #[command(flatten)]
    passphrase: CaPassphrase,
    #[command(flatten)]
    change: ChangeFlags,
}

fn web_address(text: &str) -> Result<Url, &'static str> {
    match Url::parse(text) {
        Ok(url) if url.password().is_some() || require_clear_login(text).is_err() => {
            Err("each alert would show the password in this URL")
        }
        Ok(url) if url.fragment().is_some() => {
            Err("each alert adds `#` and its own section, so the URL cannot have one")
        }
        Ok(url) if matches!(url.scheme(), "http" | "https") => Ok(url),
        _ => Err("expected a URL such as `https://wiki.example.com/etcd-ha/alerts.html`"),
    }
}

impl Prometheus {
    pub(super) fn run(self, context: Context) -> Result<ExitStatus, Error> {
        if context.is_json() && (self.rules || self.dashboard) {
            context.output.warn("`-o json` has no effect with `--rules` or `--dashboard`");
        }
        if self.rules {
            match &self.runbook {
                Some(runbook) => context.output.out(&rules_with_links(runbook))?,
                None => context.output.out(RULES)?,
            }
            return Ok(ExitStatus::Done);
        }
        if self.dashboard {
            context.output.out(&dashboard())?;
            return Ok(ExitStatus::Done);
        }
        let inventory = self.target.load()?;
        // All hosts have the same setting for metrics.
        let tls =
            inventory.hosts.iter().all(|host| host.metrics.map_or(host.tls.serves_https(), |metrics| metrics.tls));
        let connecting =
            Connecting::begin(&context, &inventory, query(&self.target), &self.name, "prometheus", self.change)?;
        if tls {
            self.all_keys.require_limit_or_consent(&connecting)?;
            connecting.certificate(None, &self.passphrase)?;
        }
        connecting.print_configuration(Some(&scrape_config(&inventory, tls.then_some(&self.name))))?;
        connecting.finish()
    }
}
