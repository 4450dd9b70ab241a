//! What the subcommands share that change the members' certificates.

use crate::cli::context::Context;
use crate::cli::flags::common::RollingArgs;
use crate::cli::flags::provisioning::Provisioning;
use crate::cli::flags::take_over::{TakeOverFlag, TakeOverFlags};
use crate::cli::operation::Operation;
use crate::cli::operation::run_options::{Confirmation, RunOptions};
use clap::Args;
use common::error::{Error, ExitStatus};
use model::inventory::Inventory;
use operations::{CertificateAction, Intent};

#[derive(Debug, Args)]
#[command(
    mut_arg("limit", |limit| limit.hide(true).value_parser(|_: &str| Err::<String, _>("all members have to get the change"))),
    mut_arg("no_snapshot", |flag| flag.hide(true))
)]
pub(super) struct Change {
    #[command(flatten)]
    pub operation: Operation,
    #[command(flatten)]
    provisioning: Provisioning,
    #[command(flatten)]
    pub rolling: RollingArgs,
    /// Restart all members at once if they cannot restart one at a time, as with an expired CA.
    #[arg(long)]
    allow_outage: bool,
    #[command(flatten)]
    take_over: TakeOverFlag,
    #[arg(skip)]
    pub cuts_off_clients: bool,
}

impl Change {
    /// `notes` says what the user has to do after a successful run.
    pub fn run(
        self,
        context: &Context,
        inventory: Inventory,
        command: &'static str,
        action: CertificateAction,
        notes: impl Fn(&Inventory) -> Result<Vec<String>, Error>,
    ) -> Result<ExitStatus, Error> {
        let written = inventory.clone();
        let options = RunOptions {
            rolling: self.rolling,
            cuts_off_clients: self.cuts_off_clients,
            provisioning: Some(self.provisioning),
            confirmation: Confirmation::Changes,
            on_success: Box::new(|_| notes(&written)),
            ..RunOptions::of(command, Intent::Certificates { action, allow_outage: self.allow_outage })
        };
        let flags = TakeOverFlags { flag: self.take_over, allow_outage: self.allow_outage };
        self.operation.run_on(inventory, context, flags.applied_to(options))
    }
}
