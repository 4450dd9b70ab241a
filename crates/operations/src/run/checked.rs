//! The run of a user's request: the loop over passes, with a preview of each command that it advises.

use super::advice_check::AdviceCheck;
use super::outcome::{NotStarted, Outcome};
use super::passes::{Settings, run_passes};
use super::side_steps::{list_steps_at_end, take_side_steps};
use super::site::{Site, User};
use crate::advice::repair_findings::check_findings_of_repair;
use crate::advice::search::check_refusals;
use crate::planner::evidence::Evidence;
use crate::planner::next_pass::Next;
use crate::request::{Intent, Request};
use diagnosis::refusal::Refusal;
use model::cluster::own_writes::Effort;
use model::cluster::{Cluster, Scope};
use tokio::sync::watch;

/// Runs a request. The hosts stay locked over all passes, and until the site is closed.
///
/// # Errors
/// Nothing was changed.
pub async fn run(
    request: &Request,
    site: &mut impl Site,
    user: &impl User,
    settings: &Settings<'_>,
) -> Result<Outcome, NotStarted> {
    let effort = if request.dry_run { Effort::Compare } else { Effort::CompareAndSave };
    let advice_check = CheckByPreview { intent: &request.intent, stop: &settings.stop };
    let evidence = Evidence { effort, ..Evidence::default() };
    let outcome = run_passes(request, site, user, settings, &advice_check, evidence).await?;
    take_side_steps(site, list_steps_at_end(request, &outcome), settings.reporter).await;
    Ok(outcome)
}

/// Keeps only the commands whose preview succeeds on the real cluster.
struct CheckByPreview<'a> {
    intent: &'a Intent,
    stop: &'a watch::Receiver<bool>,
}

impl AdviceCheck for CheckByPreview<'_> {
    fn check_findings(&self, proposal: Next, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
        check_findings_of_repair(proposal, cluster, evidence)
    }

    /// The commands stay as they are if the check fails, or if the user stops the run.
    async fn check_refusals(
        &self,
        site: &mut impl Site,
        mut refusals: Vec<&mut Refusal>,
        users_scope: &Scope,
        present_scope: &Scope,
    ) {
        refusals.retain(|refusal| refusal.commands().next().is_some());
        if refusals.is_empty() {
            return;
        }
        if let Intent::Restore { without, .. } = self.intent {
            let names: Vec<String> = without.iter().map(|host| host.name.clone()).collect();
            refusals.iter_mut().for_each(|refusal| refusal.restore_without(&names));
        }
        if site.enter(users_scope).await.is_ok() {
            let mut stop = self.stop.clone();
            tokio::select! {
                biased;
                Ok(_) = stop.wait_for(|is_stopped| *is_stopped) => {}
                () = check_refusals(site, refusals) => {}
            }
        }
        // The refusal is the result of the pass, also if a lock is lost by now.
        _ = site.enter(present_scope).await;
    }
}
