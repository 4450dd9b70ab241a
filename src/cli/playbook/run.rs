//! `etcd-ha playbook run`

use crate::cli::context::Context;
use crate::cli::flags::common::RollingArgs;
use crate::cli::flags::hosts::HostArguments;
use crate::cli::flags::provisioning::Provisioning;
use crate::cli::operation::Operation;
use crate::cli::operation::run_options::RunOptions;
use clap::Args;
use common::error::{Error, ExitStatus};
use operations::playbook::Playbook;
use std::path::PathBuf;

/// Run a playbook.
#[derive(Debug, Args)]
pub(crate) struct Run {
    /// The playbook file.
    #[arg(value_name = "PLAYBOOK")]
    playbook: PathBuf,
    #[command(flatten)]
    operation: Operation,
    #[command(flatten)]
    hosts: HostArguments,
    #[command(flatten)]
    provisioning: Provisioning,
    #[command(flatten)]
    rolling: RollingArgs,
    /// Go on although no member would keep what a connected or recorded client uses.
    #[arg(long, hide_short_help = true)]
    cut_off_clients: bool,
    /// Let `auth.enabled: false` turn authentication off, if the playbook activates the inventory's files.
    #[arg(long, hide_short_help = true)]
    disable_auth: bool,
    /// Go on although the inventory takes back values that a later copy of it has deployed.
    #[arg(long, hide_short_help = true)]
    revert: bool,
}

impl Run {
    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let playbook = Playbook::load(&self.playbook)?;
        let options = RunOptions {
            own_playbook: Some(playbook.name.clone()),
            rolling: self.rolling,
            cuts_off_clients: self.cut_off_clients,
            may_disable_auth: self.disable_auth,
            may_revert: self.revert,
            provisioning: Some(self.provisioning),
            ..RunOptions::new("run", playbook)
        };
        self.hosts.applied_to(self.operation).run(&context, options)
    }
}
