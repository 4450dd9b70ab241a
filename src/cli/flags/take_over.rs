//! The flags with which a command takes over the members of an adopted cluster.

use crate::cli::operation::run_options::RunOptions;
use clap::Args;
use operations::TakeOver;

#[derive(Debug, Clone, Copy, Default, Args)]
pub(crate) struct TakeOverFlag {
    /// If the cluster is adopted, also replace the units of its members with ours.
    #[arg(long)]
    pub take_over: bool,
}

/// The same for commands that may leave two members.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct TakeOverFlags {
    #[command(flatten)]
    pub flag: TakeOverFlag,
    /// Allow downtime during the takeover of a two-member cluster.
    #[arg(long, requires = "take_over", hide_short_help = true)]
    pub allow_outage: bool,
}

impl TakeOverFlags {
    /// The options with what the flags allow. Unless the user has said `yes` to all questions, a terminal gets the offer.
    pub fn applied_to(self, options: RunOptions<'_>) -> RunOptions<'_> {
        let take_over = match (self.flag.take_over, self.allow_outage) {
            (false, _) => TakeOver::No,
            (true, false) => TakeOver::Rolling,
            (true, true) => TakeOver::WithOutage,
        };
        RunOptions { take_over, offers_takeover: true, ..options }
    }
}
