//! Shows what a run would change, and asks whether to continue.

use crate::cli::context::Context;
use crate::cli::operation::not_started::NotStarted;
use crate::cli::operation::plan_text;
use crate::cli::terminal::confirm::{answer, is_yes};
use etcd_ha::cluster::SnapshotPlace;
use etcd_ha::engine::{Plan, Run};
use etcd_ha::inventory::Inventory;
use etcd_ha::report::Reporter;
use tokio::sync::watch;

/// When a run asks before it changes anything.
pub(crate) enum Confirmation {
    Never,
    /// Before members of a living cluster restart.
    Restarts,
    /// Before anything changes on a host or in the cluster.
    Changes,
    /// The same with this question, whose right answer is the cluster's name.
    Name(String),
    /// Before the cluster is destroyed.
    Destroy {
        /// The place for the last snapshot.
        snapshots: SnapshotPlace,
        /// The right answer is the cluster's name. `None` if the command line has it.
        question: Option<String>,
    },
}

impl Confirmation {
    /// Whether the plan is known to need no question, or no run.
    pub fn concerns(&self, plan: &Plan) -> bool {
        match self {
            Self::Never => false,
            Self::Restarts => !plan.rolling.is_empty(),
            Self::Changes | Self::Name(_) => !plan.is_empty(),
            Self::Destroy { .. } => plan.hosts().iter().any(|host| *host != "controller"),
        }
    }

    /// Prints the plan and asks.
    pub async fn ask(
        &self,
        context: &Context,
        run: &Run,
        inventory: &Inventory,
        reporter: &Reporter,
        stop: watch::Receiver<bool>,
    ) -> Result<(), NotStarted> {
        let question = match self {
            Self::Never => return Ok(()),
            Self::Restarts | Self::Changes => Some("Continue? [Y/n] ".to_owned()),
            Self::Name(question) => Some(question.clone()),
            Self::Destroy { question, .. } => question.clone(),
        };
        plan_text::pending(&run.plan).into_iter().for_each(|event| reporter.emit(event));
        let _quiet = reporter.hold();
        if !context.is_json() {
            let text = format!("{}\n", plan_text::plan(&run.plan, inventory, context.stdout_style(), false));
            // The user has to see the plan to agree to it, so it must not go to a file.
            if question.is_some() && !context.around.stdout_tty {
                context.output.err(&text);
            } else if !context.output.pass(text.as_bytes()).unwrap_or(false) {
                return Err(NotStarted::Declined);
            }
        }
        let Some(question) = question else { return Ok(()) };
        let Some(answer) = answer(&context.output, &question, stop).await else { return Err(NotStarted::Interrupted) };
        match self {
            Self::Name(_) | Self::Destroy { .. } if answer.trim() != inventory.cluster => Err(NotStarted::OtherName),
            Self::Restarts | Self::Changes if !answer.trim().is_empty() && !is_yes(&answer) => {
                Err(NotStarted::Declined)
            }
            _ => Ok(()),
        }
    }
}
