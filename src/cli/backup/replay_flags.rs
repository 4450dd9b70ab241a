//! The flags that `backup timeline` and `backup rewind` share.

use crate::cli::backups::{Identity, place};
use crate::cli::flags::provisioning::ReleaseSource;
use backup::rewind::Search;
use clap::Args;
use etcd::identity::ClusterId;
use model::inventory::{Inventory, Place};

#[derive(Debug, Args)]
pub(in crate::cli) struct ReplayFlags {
    /// Also look for earlier backups here: a folder, `ssh://USER@HOST/FOLDER` or `s3://BUCKET/PREFIX`.
    #[arg(long, value_name = "TARGET", value_parser = place)]
    backups: Vec<Place>,
    /// After a restore: use the logs of the cluster with this earlier ID.
    #[arg(long, value_name = "ID")]
    cluster_id: Option<ClusterId>,
    #[command(flatten)]
    source: ReleaseSource,
    #[command(flatten)]
    pub identity: Identity,
}

impl ReplayFlags {
    /// Each flag after a space, for a printed command.
    pub fn text(&self) -> String {
        let places =
            self.backups.iter().map(|place| format!(" --backups {}", common::shell::quote(&place.to_string())));
        let id = self.cluster_id.map(|id| format!(" --cluster-id {id}"));
        places.chain(id).chain([self.source.flag(), self.identity.flag()]).collect()
    }

    pub fn applied_to(self, inventory: Inventory) -> (Inventory, Search) {
        let search = Search { cluster_id: self.cluster_id, places: self.backups, ..Search::default() };
        (self.source.applied_to(self.identity.applied_to(inventory)), search)
    }
}
