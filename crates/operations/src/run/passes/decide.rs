//! Calls the planner until it has all that it asks for, and tells the user its remarks.

use super::{Ended, Runner};
use crate::engine::{Preview, World as _};
use crate::planner::evidence::{Evidence, Halt, Need, Origin};
use crate::planner::next_pass::{Next, Remark};
use crate::planner::pass::Pass;
use crate::planner::repair::describe_findings;
use crate::request::Request;
use crate::run::advice_check::AdviceCheck;
use crate::run::consent::Consent;
use crate::run::outcome::Outcome;
use crate::run::site::{Site, User};
use model::cluster::Cluster;

impl<S: Site, U: User, C: AdviceCheck> Runner<'_, S, U, C> {
    /// Observes the cluster, and finds out what the decision asks for.
    pub(super) async fn decide(&mut self, request: &Request, outcome: &mut Outcome) -> Result<Vec<Pass>, Ended> {
        let scope = request.scope_between_passes(&request.inventory);
        self.site.enter(&scope).await?;
        loop {
            // Outside of a preview, nothing is foreseen.
            let world = Preview { world: self.site.world(), foreseen: &self.foreseen };
            let cluster = world.observe(None, self.evidence.needs, None).await?;
            let proposal = (self.settings.next_pass)(request, &cluster, &self.evidence);
            let Next { passes, findings, mut remarks } =
                self.advice_check.check_findings(proposal, &cluster, &self.evidence);
            if matches!(passes, Err(Halt::Needs(Need::TakeOver)))
                && !request.dry_run
                && self.user.is_asked_about_takeover()
            {
                remarks.extend(self.warnings_of_takeover(request, &cluster));
            }
            drop(cluster);
            self.tell(describe_findings(&request.inventory, &findings).into_iter().map(Remark::Note));
            self.tell(remarks);
            let need = match passes {
                Ok(passes) => return Ok(passes),
                Err(Halt::Refused(mut error)) => {
                    self.check_refusals(error.refusal_mut(), &scope).await;
                    return Err(error.into());
                }
                Err(Halt::LeftToUser(choices)) => return Err(choices.into_error(&request.inventory).into()),
                Err(Halt::Needs(Need::TakeOver)) => {
                    self.evidence.takes_over = Some(!request.dry_run && self.user.allows_takeover().await?);
                    continue;
                }
                Err(Halt::Needs(need)) => need,
            };
            if let Need::Snapshot(origin @ (Origin::Survivor(..) | Origin::Before(..))) = &need
                && self.site.copies_data()
            {
                if outcome.dry {
                    outcome.copy = Some(origin.clone());
                    return Ok(Vec::new());
                }
                match &self.consent {
                    Consent::All => {}
                    Consent::Copy(agreed) if agreed == origin => {}
                    _ => self.consent = self.accept(origin).await?,
                }
            }
            self.site.find_out(need, &mut self.evidence).await?;
        }
    }

    /// Tells the user what is new.
    fn tell(&mut self, remarks: impl IntoIterator<Item = Remark>) {
        for remark in remarks {
            if !self.told.contains(&remark) {
                self.has_warned_since_question |= matches!(remark, Remark::Warning(_) | Remark::Clients(_));
                self.user.tell(&remark);
                self.told.push(remark);
            }
        }
    }

    /// The warnings that would follow if the user agreed to a takeover.
    fn warnings_of_takeover(&self, request: &Request, cluster: &Cluster<'_>) -> Vec<Remark> {
        let evidence = Evidence { takes_over: Some(true), ..self.evidence.clone() };
        let mut remarks = (self.settings.next_pass)(request, cluster, &evidence).remarks;
        remarks.retain(|remark| matches!(remark, Remark::Warning(_)));
        remarks
    }
}
