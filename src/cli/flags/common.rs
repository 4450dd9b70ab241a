//! Flags that most subcommands share.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{ArgAction, Args, ValueEnum};
use etcd::version;
use model::inventory::{Host, Inventory, NoSuchHost, advise_inventory_flag};
use report::Detail;
use semver::Version;
use std::net::IpAddr;

/// The default number of hosts that are worked on at once.
pub(crate) const FORKS: u16 = 64;

/// Flags of every subcommand.
#[derive(Debug, Clone, Args)]
pub(crate) struct Global {
    /// The format.
    ///
    /// `json` prints one JSON object per line on stdout.
    #[arg(short, long, global = true, default_value = "text", value_parser = OutputFormat::text_or_json(), help_heading = "Output")]
    pub output: OutputFormat,
    /// Print plain lines instead of progress bars, as when stderr is not a terminal.
    #[arg(long, global = true, help_heading = "Output", hide_short_help = true)]
    pub plain: bool,
    /// Also report each task on each host.
    ///
    /// `-vv` adds each connection, script and call with its duration.
    #[arg(short, long, global = true, action = ArgAction::Count, help_heading = "Output")]
    pub verbose: u8,
    /// Report only warnings, failures and the result.
    #[arg(short, long, global = true, conflicts_with = "verbose", help_heading = "Output")]
    pub quiet: bool,
    /// Never write the PKI folder, as in a CI job. A run is refused if it would create a CA or a client's key.
    #[arg(long, global = true, help_heading = "Certificates", hide_short_help = true)]
    pub frozen_pki: bool,
    /// Why you make this change, for `etcd-ha history`.
    #[arg(long, global = true, value_name = "TEXT", help_heading = "History", hide_short_help = true)]
    pub reason: Option<String>,
}

impl Global {
    /// How much a run reports.
    pub fn detail(&self) -> Detail {
        match (self.quiet, self.verbose) {
            (true, _) => Detail::Quiet,
            (false, 0) => Detail::Normal,
            (false, 1) => Detail::Tasks,
            (false, _) => Detail::RoundTrips,
        }
    }
}

/// The format of a command's output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum OutputFormat {
    /// For people.
    Text,
    /// JSON lines.
    Json,
    /// For people, with more columns.
    Wide,
    /// YAML.
    Yaml,
}

impl OutputFormat {
    /// The formats that every subcommand supports.
    fn text_or_json() -> impl TypedValueParser<Value = Self> {
        PossibleValuesParser::new(["text", "json"]).map(|name| if name == "json" { Self::Json } else { Self::Text })
    }
}

/// Flags of operations that change one member at a time.
#[derive(Debug, Clone, Copy, Default, Args)]
pub(crate) struct RollingArgs {
    /// Show what would change, without changing anything.
    #[arg(long, conflicts_with_all = ["probe", "pause"])]
    pub dry_run: bool,
    /// Write to the cluster during the run, and report what a client noticed.
    ///
    /// The probe writes a key below `_etcd-ha/probe/` every 20 ms, through each member in turn, and retries once through
    /// another member. It deletes the key at the end. After a run that was killed, the key expires within a minute.
    #[arg(long)]
    pub probe: bool,
    /// Ask on the terminal before each further member of a rolling play.
    #[arg(long, hide_short_help = true)]
    pub pause: bool,
}

/// The hosts with these names or addresses, in the inventory's order; without names, all hosts.
pub(crate) fn select_hosts(inventory: &Inventory, names: &[String]) -> Result<Vec<Host>, NoSuchHost> {
    let names = resolve_host_names(inventory, names);
    if let Some(name) = names.iter().find(|name| inventory.host(name).is_none()) {
        return Err(NoSuchHost::among(inventory, name));
    }
    let selected = |host: &&Host| names.is_empty() || names.contains(&host.name);
    Ok(inventory.hosts.iter().filter(selected).cloned().collect())
}

/// Replaces each address among the hosts of a command line with the name that the inventory has for that host.
pub(crate) fn resolve_host_names(inventory: &Inventory, typed_hosts: &[String]) -> Vec<String> {
    typed_hosts.iter().map(|typed| inventory.resolve_host_name(typed)).collect()
}

/// Returns the name of the member that the user wants to remove or replace, given its name or its host's IP address.
///
/// A DNS name is not resolved. It could be the name of a member that has left the inventory already, and a repeated
/// command must not remove that member's successor on the same machine.
pub(crate) fn resolve_leaving_member(inventory: &Inventory, typed: &str) -> String {
    if typed.parse::<IpAddr>().is_ok() {
        return inventory.resolve_host_name(typed);
    }
    typed.to_owned()
}

/// Parses a supported etcd version, with or without the `v` of etcd's tags.
pub(crate) fn release_version(text: &str) -> Result<Version, String> {
    if let Some(tip) = advise_inventory_flag(text) {
        return Err(tip);
    }
    let text = text.strip_prefix(['v', 'V']).unwrap_or(text);
    let version = Version::parse(text).map_err(|_| {
        match Version::parse(&format!("{text}.0")).ok().as_ref().and_then(version::series) {
            Some(series) => format!("name a patch release: {} is the newest known", series.newest),
            None => format!("expected three numbers, for example `{}`", version::recommended()),
        }
    })?;
    version::supported(&version)
        .map_err(|finding| format!("{}: {}", finding.message, finding.help.unwrap_or_default()))?;
    Ok(version)
}
