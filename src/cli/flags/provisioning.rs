//! Flags of operations that copy releases, configuration and certificates to hosts.

use crate::cli::flags::ca_passphrase::CaPassphrase;
use clap::Args;
use etcd::options::size;
use model::cluster::SnapshotPlace;
use model::inventory::Inventory;
use report::{cluster_folder, state_folder};
use ssh::Bandwidth;

#[derive(Debug, Clone, Args)]
pub(crate) struct Provisioning {
    #[command(flatten)]
    pub source: ReleaseSource,
    #[command(flatten)]
    pub snapshot: SnapshotArgs,
    #[command(flatten)]
    pub ca_passphrase: CaPassphrase,
    /// Limit the uploads to all hosts together to this many bytes per second, such as `20MiB` or `500KiB`.
    #[arg(long, value_name = "RATE", value_parser = bandwidth, help_heading = "Connections", hide_short_help = true)]
    pub bandwidth: Option<Bandwidth>,
}

#[derive(Debug, Clone, Args)]
pub(crate) struct ReleaseSource {
    /// The source of the etcd binaries: a URL with {version} and {arch}, an archive, or a folder. Overrides the
    /// inventory's `release`.
    #[arg(long, value_name = "URL-OR-PATH", env = "ETCD_HA_RELEASE", hide_env_values = true, hide_short_help = true)]
    release: Option<String>,
}

impl ReleaseSource {
    /// The flag after a space, for a printed command. A URL with a login or a query may have a secret, and is not repeated.
    pub fn flag(&self) -> String {
        match self.release.as_ref().filter(|source| !source.is_empty() && self.release != Self::from_env().release) {
            Some(source) if source.contains("://") && source.contains(['@', '?']) => " --release URL".to_owned(),
            source => source.iter().map(|source| format!(" --release {}", common::shell::quote(source))).collect(),
        }
    }

    /// The source for commands without the flag.
    pub fn from_env() -> Self {
        Self { release: std::env::var("ETCD_HA_RELEASE").ok() }
    }

    pub fn applied_to(&self, mut inventory: Inventory) -> Inventory {
        if let Some(source) = self.release.as_ref().filter(|source| !source.is_empty()) {
            inventory.release = release::parse_source(source);
        }
        inventory
    }
}

/// Flags about the snapshot that precedes a risky change.
#[derive(Debug, Clone, Args)]
pub(crate) struct SnapshotArgs {
    /// Take no snapshot of the data first. Without a snapshot, the old data cannot be restored.
    #[arg(long)]
    no_snapshot: bool,
}

impl SnapshotArgs {
    /// The flag after a space, for a printed command. Empty if it was not given.
    pub fn flag(&self) -> &'static str {
        if self.no_snapshot { " --no-snapshot" } else { "" }
    }

    /// The place for the cluster's snapshots on this machine.
    pub fn place(&self, cluster: &str) -> SnapshotPlace {
        if self.no_snapshot {
            return SnapshotPlace::Unwanted;
        }
        match state_folder(|name| std::env::var_os(name)) {
            Some(state) => SnapshotPlace::Folder(cluster_folder(&state, cluster).join("snapshots")),
            None => SnapshotPlace::Nowhere,
        }
    }
}

/// Parses a rate in bytes per second.
fn bandwidth(text: &str) -> Result<Bandwidth, String> {
    // Network providers use powers of 1000, so these units are accepted here in addition to those of `size`.
    let decimal = [("KB", 1_000), ("MB", 1_000_000), ("GB", 1_000_000_000)].into_iter().find_map(|(unit, factor)| {
        let number = text.strip_suffix(unit)?.trim_end_matches(' ');
        number.bytes().all(|byte| byte.is_ascii_digit()).then(|| number.parse::<u64>().ok()?.checked_mul(factor))?
    });
    match decimal.or_else(|| size(text)) {
        Some(rate) if rate >= Bandwidth::LEAST => Ok(Bandwidth::new(rate)),
        Some(_) => Err("the minimum is 1KiB per second".to_owned()),
        None => {
            Err("expected bytes per second: a whole number with the unit KiB, MiB, GiB, KB, MB, GB or none, such as \
                     `20MiB`"
                .to_owned())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::bandwidth;

    #[test]
    fn rates() {
        for (text, valid) in [
            ("1024", true),
            ("1KiB", true),
            ("20MiB", true),
            ("20 MiB", true),
            ("20MB", true),
            ("1 GB", true),
            ("1023", false),
            ("1KB", false),
            ("0", false),
            ("", false),
            ("MB", false),
            ("-1MB", false),
            ("1.5MiB", true),
            ("20Mbit", false),
            ("20mb", false),
            ("99999999999999999GB", false),
        ] {
            assert_eq!(bandwidth(text).is_ok(), valid, "{text}");
        }
    }
}
