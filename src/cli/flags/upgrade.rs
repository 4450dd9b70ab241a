//! Flags about the path to another version of etcd.

use crate::cli::flags::common::release_version;
use clap::Args;
use common::error::{Error, ExitStatus};
use common::words::ValueProblem;
use hosts::fleet::TaskError;
use model::desired::upgrade::{Choice, OnePass, check_stopovers};
use model::inventory::Inventory;
use semver::Version;

#[derive(Debug, Clone, Args)]
pub(crate) struct UpgradeArgs {
    /// An intermediate version on the path to a later minor version, instead of the newest known patch release. Repeat the
    /// flag for each minor version in between.
    #[arg(long, value_name = "VERSION", value_delimiter = ',', value_parser = release_version, help_heading = "Version changes", hide_short_help = true)]
    via: Vec<Version>,
    /// Refuse an upgrade that needs an intermediate version.
    #[arg(long, help_heading = "Version changes", hide_short_help = true)]
    one_pass: bool,
    /// Allow a downgrade: to an earlier patch release or, from 3.6 on, by one minor version with etcd's own procedure.
    #[arg(long, help_heading = "Version changes", hide_short_help = true)]
    pub allow_downgrade: bool,
}

impl UpgradeArgs {
    /// The user's choices. Fails if they do not fit the inventory's version.
    pub fn choice(&self, inventory: &Inventory) -> Result<Choice, Error> {
        if let Err(ValueProblem { message, help }) = check_stopovers(&self.via, &inventory.version) {
            return Err(TaskError::Problems { problems: vec![message], hint: help, exit: ExitStatus::Usage }.into());
        }
        let fixed = release::key_fixing_version(&inventory.release).map(OnePass::FixedRelease);
        let one_pass = if self.one_pass { Some(OnePass::Asked) } else { fixed };
        Ok(Choice { via: self.via.clone(), one_pass, downgrade: self.allow_downgrade, is_requested: false })
    }
}
