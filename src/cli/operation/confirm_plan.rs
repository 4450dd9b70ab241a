//! Shows what a run would change, and asks whether to continue.

use crate::cli::operation::execution::{Dialogue, Execution};
use crate::cli::operation::plan_summary::summarize_long_plan;
use crate::cli::operation::run_options::Confirmation;
use crate::cli::operation::{plan_events, plan_text};
use crate::cli::terminal::confirm::{CONTINUE, answer, is_yes, name_question};
use crate::cli::terminal::redirected::show_plan;
use model::cluster::Change;
use model::inventory::Confirm;
use operations::{Finished, NotStarted, Outcome, Step};
use report::{Detail, fold, visible};

impl Confirmation {
    /// What remains of a subcommand's questions with this inventory and this user.
    pub fn settled(self, confirm: Confirm, may_ask: bool) -> Self {
        match self {
            Self::ByInventory if confirm == Confirm::Auto => Self::Never,
            Self::ByInventory | Self::Restarts | Self::Changes if !may_ask => Self::Never,
            other => other,
        }
    }

    pub fn is_wanted(&self) -> bool {
        !matches!(self, Self::Never)
    }

    /// Whether the plan needs a question.
    fn concerns(&self, preview: &Outcome, always: bool) -> bool {
        let plan = &preview.run.plan;
        let leaves = || preview.passes.iter().any(|planned| matches!(planned.pass.step, Step::Leave(_)));
        let affects_clients = || preview.passes.iter().any(|planned| !planned.pass.client_effects.is_empty());
        let changes_users = !preview.run.founded && plan.pending.iter().any(|pending| pending.change == Change::Users);
        match self {
            Self::Never => false,
            Self::Restarts if always && !plan.is_empty() => true,
            Self::Restarts => !plan.rolling.is_empty() || leaves() || affects_clients() || changes_users,
            Self::ByInventory | Self::Required | Self::Changes | Self::Name => !plan.is_empty(),
            Self::Destroy { .. } => plan.hosts().iter().any(|host| *host != "controller"),
        }
    }

    /// Prints the plan and asks, if it concerns the user. Returns whether the run can begin.
    pub async fn review(&self, dialogue: &Dialogue<'_>, preview: &Outcome) -> Result<bool, NotStarted> {
        let Execution { context, reporter, request, .. } = dialogue.execution;
        // What can be reached is destroyed, even if a host is down.
        let destroys = matches!(self, Self::Destroy { .. });
        if !destroys && preview.is_final() {
            return Ok(false);
        }
        let always = request.inventory.confirm == Confirm::Always;
        if !self.concerns(preview, always) {
            return Ok(!destroys);
        }
        let loss = preview.passes.iter().find_map(|planned| planned.pass.loss.as_deref()).unwrap_or_default();
        let question = match self {
            Self::Name => Some(name_question(loss, &request.inventory.cluster)),
            Self::Destroy { question: Some(question), .. } if !loss.is_empty() => Some(format!("{loss}\n{question}")),
            Self::Destroy { question, .. } => question.clone(),
            _ if always => Some(CONTINUE.to_owned()),
            _ => Some("Continue? [Y/n] ".to_owned()),
        };
        plan_events::changes(preview).into_iter().for_each(|event| reporter.emit(event));
        let _quiet = reporter.hold();
        if !context.is_json() || question.is_some() {
            let full = context.global.detail() >= Detail::Tasks;
            let mut text = format!("{}\n", plan_text::all_passes(preview, context.stdout_style(), full));
            // That question names the new hosts, and the result has the endpoints.
            let restores_onto_empty_hosts = preview.passes.iter().any(|planned| planned.pass.restores_onto_empty_hosts);
            if full || !restores_onto_empty_hosts {
                for note in dialogue.execution.notes_on_endpoints(preview, &Finished::default()) {
                    text += &format!("{}\n", visible(&note));
                }
            }
            let question_names_loss = matches!(self, Self::Name | Self::Destroy { .. });
            if !question_names_loss {
                let summary = summarize_long_plan(&request.inventory.cluster, &preview.passes, &text);
                text += &summary;
            }
            // The user has to see the plan to agree to it, so it must not go to a file.
            if question.is_some() && (!context.around.stdout_tty || context.is_json()) {
                show_plan(&context.output, &text);
            } else {
                let text = context.stdout_columns().map(|columns| fold(&text, columns)).unwrap_or(text);
                if !context.output.pass(text.as_bytes()).unwrap_or(false) {
                    return Err(NotStarted::Declined);
                }
            }
        }
        match (self, question) {
            (_, None) => Ok(true),
            (Self::Name | Self::Destroy { .. }, Some(question)) => {
                dialogue.require_name(&question).await.map(|()| true)
            }
            (_, Some(question)) => {
                let answer = dialogue.answer(&question).await?;
                if (answer.trim().is_empty() && !always) || is_yes(&answer) {
                    Ok(true)
                } else {
                    Err(NotStarted::Declined)
                }
            }
        }
    }
}

impl Dialogue<'_> {
    pub async fn answer(&self, question: &str) -> Result<String, NotStarted> {
        answer(&self.execution.context.output, question, self.stop.clone()).await.ok_or(NotStarted::Interrupted)
    }

    /// Asks a question whose right answer is the cluster's name.
    pub async fn require_name(&self, question: &str) -> Result<(), NotStarted> {
        let is_right = self.answer(question).await?.trim() == self.execution.request.inventory.cluster;
        if is_right { Ok(()) } else { Err(NotStarted::OtherName) }
    }
}
