//! The terminal's part in a run: its questions, the inventory's file, and the result in words.

use super::restore_shortfalls::find_hanging_logins;
use crate::cli::backups::tell;
use crate::cli::context::Context;
use crate::cli::inventory_file::rewrite;
use crate::cli::operation::result::{message, notes_on_new_cluster};
use crate::cli::operation::run_options::{RunOptions, RunSummary};
use crate::cli::operation::{failed_restore, plan_events, plan_text};
use crate::cli::terminal::confirm::{is_yes, name_question};
use backup::Notice;
use common::error::{self, Error, ExitStatus, Explain};
use diagnosis::finding::after_refusal;
use model::cluster::endpoints;
use model::cluster::health::{AccessDenial, ClusterHealth, Verdict};
use operations::Intent;
use operations::Planned;
use operations::{Edit, Finished, NotStarted, Outcome, Pass, Remark, Request, Step, User};
use report::{Detail, Event, Reporter};
use std::cell::RefCell;
use tokio::sync::watch;

/// What the steps of a run share.
pub(crate) struct Execution<'a> {
    pub context: &'a Context,
    pub options: &'a RunOptions<'a>,
    pub reporter: &'a Reporter,
    pub request: &'a Request,
    /// What was written into the inventory's file.
    pub edits: RefCell<Vec<String>>,
}

/// The user of a run, who may press Ctrl-C at a question.
pub(crate) struct Dialogue<'a> {
    pub execution: &'a Execution<'a>,
    pub stop: watch::Receiver<bool>,
}

/// A run that came to its end, successful or not.
pub(crate) type Ended = (Result<Outcome, NotStarted>, Finished);

/// The last event of a run.
pub(crate) struct Conclusion {
    pub exit: ExitStatus,
    /// The kind of the error from which `exit` comes, if it comes from one.
    error_kind: Option<&'static str>,
    pub message: String,
    pub notes: Vec<String>,
}

impl Conclusion {
    /// Returns the name of what has decided the exit status, or `None` after a success.
    pub fn kind(&self) -> Option<&'static str> {
        if self.exit == ExitStatus::Done {
            return None;
        }
        Some(self.error_kind.unwrap_or(self.exit.kind()))
    }
}

impl User for Dialogue<'_> {
    fn reviews(&self) -> bool {
        self.execution.options.confirmation.is_wanted()
    }

    async fn confirm(&self, preview: &Outcome) -> Result<bool, NotStarted> {
        self.execution.options.confirmation.review(self, preview).await
    }

    async fn accept(&self, loss: &str) -> Result<(), NotStarted> {
        let _quiet = self.execution.reporter.hold();
        self.require_name(&name_question(loss, &self.execution.request.inventory.cluster)).await
    }

    fn is_asked_about_takeover(&self) -> bool {
        self.execution.options.offers_takeover
    }

    async fn allows_takeover(&self) -> Result<bool, NotStarted> {
        if !self.is_asked_about_takeover() {
            return Ok(false);
        }
        let _quiet = self.execution.reporter.hold();
        let question = "This changes files of the old installation, so etcd-ha has to take the members over: each gets etcd-ha's unit, and \
                        restarts once. The old units are kept.\nTake the members over? [y/N] ";
        Ok(is_yes(&self.answer(question).await?))
    }

    fn tell(&self, remark: &Remark) {
        if let Remark::Clients(effect) = remark {
            self.execution.reporter.emit(plan_events::client_effect(effect));
        }
        match remark {
            Remark::PutBack(_) => {}
            // The plan has them.
            Remark::Clients(_) if self.reviews() || self.execution.request.dry_run => {}
            Remark::Clients(effect) => {
                self.execution.notify(Notice::Warning(format!("{}: {effect}", effect.hosts.join(", "))))
            }
            Remark::Note(text) => {
                let _quiet = self.execution.reporter.hold();
                self.execution.context.output.err(text);
            }
            Remark::Warning(text) => self.execution.notify(Notice::Warning(text.clone())),
        }
    }

    fn record(&self, pass: &Pass) -> Result<(), Error> {
        let Execution { options, reporter, request, edits, .. } = self.execution;
        if let Step::Stopover(version) = &pass.step
            && let Some(message) = (options.on_stopover)(version)
        {
            reporter.emit(Event::Warning { host: None, message });
        }
        if let Some(Edit { old, new, by_hand, notes }) = &pass.edit {
            rewrite(&request.inventory.path, old, new, by_hand)?;
            edits.borrow_mut().extend(notes.clone());
        }
        Ok(())
    }
}

impl Execution<'_> {
    /// Prints a notice. A warning joins the run's other warnings, so that it is printed only once.
    pub fn notify(&self, notice: Notice) {
        match notice {
            Notice::Warning(message) if !self.context.is_json() => {
                self.context.bar.clear();
                self.reporter.emit(Event::Warning { host: None, message });
                // What follows may be printed without the reporter.
                drop(self.reporter.hold());
            }
            other => {
                let _quiet = self.reporter.hold();
                tell(self.context, other);
            }
        }
    }

    /// The exit status and the last message. `None` is a run that the user interrupted before its end.
    pub fn conclude(&self, ended: Option<&Ended>) -> Conclusion {
        let (inventory, mut notes) = (&self.request.inventory, self.edits.take());
        let cluster = &inventory.cluster;
        let (outcome, finished) = match ended {
            Some((Ok(outcome), finished)) => (outcome, finished),
            Some((Err(error), _)) => {
                notes.extend(error.hint().map(|hint| format!("hint: {hint}")));
                let message = format!("{cluster}: {}; nothing was changed", error::line(error));
                return Conclusion { exit: error.exit(), error_kind: Some(error.kind()), message, notes };
            }
            None => {
                let message = format!("{cluster}: interrupted; run the same command again to continue");
                return Conclusion { exit: ExitStatus::Interrupted, error_kind: None, message, notes };
            }
        };
        let run = &outcome.run;
        let mut error_kind = run.failures.iter().find(|failure| failure.exit() == run.exit()).map(Explain::kind);
        if let Some(failed) = &outcome.failed_restore {
            notes.extend(failed_restore::list_next_steps(failed, self.request, self.options));
            return Conclusion {
                exit: run.exit(),
                error_kind,
                message: failed_restore::describe_result(cluster, failed, run),
                notes,
            };
        }
        let mut exit = match run.exit() {
            ExitStatus::Done if self.options.detailed_exitcode && outcome.dry && !run.plan.is_empty() => {
                ExitStatus::Pending
            }
            exit => exit,
        };
        if outcome.dry {
            for event in plan_events::passes(&run.versions).into_iter().chain(plan_events::changes(outcome)) {
                self.reporter.emit(event);
            }
        }
        let mut message = self.describe_result(outcome, finished, exit);
        notes.extend(finished.moved_backups.iter().cloned());
        if exit == ExitStatus::Done && !outcome.dry {
            if run.founded && count_healthy_members(outcome, finished).is_some() {
                notes.extend(notes_on_new_cluster(inventory, finished.has_working_backup_job));
            }
            let more =
                outcome.not_recorded.is_none().then(|| (self.options.on_success)(&self.summary(outcome, finished)));
            notes.extend(more.iter().flatten().flatten().cloned());
            if let Some(error) = outcome.not_recorded.as_ref().or(more.as_ref().and_then(|more| more.as_ref().err())) {
                exit = error.exit();
                error_kind = Some(error.kind());
                notes.push(error.line());
                notes.extend(error.hint().map(|hint| format!("hint: {hint}")));
            }
        }
        if run.exit() == ExitStatus::Done && !outcome.dry {
            let hanging_logins = find_hanging_logins(outcome, finished);
            if let Some(logins) = hanging_logins {
                message += "; clients with a password need a restart";
                notes.insert(0, logins.to_string());
            }
            if exit == ExitStatus::Done && (hanging_logins.is_some() || !finished.uncompared.is_empty()) {
                exit = ExitStatus::Unhealthy;
            }
        }
        if outcome.leaves_restore_in_outage() {
            let explain = format!("etcd-ha explain -i {}", inventory.shell_path());
            notes.insert(
                0,
                format!(
                    "the members may be down or closed to clients until this is finished; `{explain}` names the ways on"
                ),
            );
        }
        if let Some(health) = &finished.health
            && !health.refusals().is_empty()
            && !self.is_denied_for_missing_password(health)
        {
            notes.extend(health.refusal_lines());
            let promises_status = matches!(self.request.intent, Intent::Deploy { .. } | Intent::Repair);
            if exit == ExitStatus::Done && (promises_status || health.denial().is_some()) {
                exit = ExitStatus::Unhealthy;
            }
        }
        if run.exit() == ExitStatus::Done && !run.founded {
            notes.extend(self.notes_on_endpoints(outcome, finished));
        }
        notes.extend(outcome.passes.iter().flat_map(|planned| planned.pass.closing_notes.clone()));
        notes.extend(finished.folder_changes.iter().cloned());
        notes.extend(after_refusal(&finished.findings, &inventory.shell_path()));
        notes.extend(finished.snapshot.as_ref().map(|path| format!("snapshot from before: {}", path.display())));
        if let Some(shortfall) = outcome.passes.last().and_then(|planned| planned.pass.shortfall.as_ref()) {
            notes.push(shortfall.reason());
            notes.extend(shortfall.hint().map(|hint| format!("hint: {hint}")));
            if matches!(exit, ExitStatus::Done | ExitStatus::Pending) {
                exit = shortfall.exit;
                error_kind = Some(shortfall.kind());
            }
        }
        Conclusion { exit, error_kind, message, notes }
    }

    fn describe_result(&self, outcome: &Outcome, finished: &Finished, exit: ExitStatus) -> String {
        let (run, cluster) = (&outcome.run, &self.request.inventory.cluster);
        let health = count_healthy_members(outcome, finished);
        let unhealthy = finished.health.as_ref().filter(|health| health.verdict != Verdict::Healthy);
        let problem = unhealthy.and_then(|health| health.problems.last());
        let mut message = match outcome.copy {
            Some(_) => format!("{cluster}: changes are pending; nothing was changed"),
            None => message(run, self.options, outcome.dry, exit, cluster, health, problem),
        };
        if !finished.uncompared.is_empty() {
            message += &format!("; the data of {} could not be compared", finished.uncompared.join(", "));
        }
        message
    }

    /// Whether etcd keeps this machine out only because the run has gone on without its password. The user was told that at the start.
    fn is_denied_for_missing_password(&self, health: &ClusterHealth) -> bool {
        let Request { intent, inventory, .. } = self.request;
        // A password that was sent and refused is another kind of denial.
        let has_sent_no_password = health.denial() == Some(AccessDenial::Rights);
        intent.works_without_password() && inventory.auth.is_some() && has_sent_no_password
    }

    /// The endpoints after a change of the members, and where they go.
    pub fn notes_on_endpoints(&self, outcome: &Outcome, finished: &Finished) -> Vec<String> {
        let inventory = &self.request.inventory;
        let removes =
            |planned: &Planned| matches!(planned.pass.step, Step::Leave(_)) || planned.pass.leaves_hosts_out();
        let clients = &finished.clients;
        // Another port or protocol changes the endpoints, too.
        let deploys = matches!(self.request.intent, Intent::Deploy { .. }) && !outcome.run.plan.is_empty();
        let is_stale = deploys && clients.iter().any(|client| !endpoints::stale(client, &inventory.hosts).is_empty());
        let mut keys = outcome.passes.iter().flat_map(|planned| &planned.pass.key_changes);
        let moves = keys.any(|(_, change)| ["address", "client_port", "tls.clients"].contains(&change.key.as_str()));
        let is_due = moves || outcome.run.plan.changes_endpoints() || is_stale || outcome.passes.iter().any(removes);
        let Some(last) = outcome.passes.last().filter(|_| is_due) else { return Vec::new() };
        // The inventory may have hosts that have not joined yet.
        let mut hosts = last.pass.scope.staying();
        hosts.retain(|host| {
            finished
                .health
                .as_ref()
                .and_then(|health| health.member(&host.name))
                .is_none_or(|member| member.id.is_some())
        });
        let mut notes = endpoints::notes(clients, inventory, &hosts);
        if moves && !self.request.limit.is_empty() {
            notes.insert(0, "once all hosts are deployed:".to_owned());
        } else if outcome.dry {
            notes.insert(0, "afterwards:".to_owned());
        }
        notes
    }

    fn summary<'a>(&self, outcome: &'a Outcome, finished: &'a Finished) -> RunSummary<'a> {
        let Request { inventory, limit, .. } = self.request;
        let current =
            |hosts: &[String]| finished.health.as_ref().is_some_and(|health| health.all_run(&inventory.version, hosts));
        RunSummary { all_current: current(&[]), limit_current: !limit.is_empty() && current(limit), outcome, finished }
    }

    /// Prints the plan of a dry run on stdout. In JSON, events have reported it already.
    pub fn print_plan(&self, outcome: &Outcome) -> Result<(), Error> {
        let run = &outcome.run;
        if !self.request.dry_run || (run.plan.is_empty() && run.plan.rolling.is_empty()) || self.context.is_json() {
            return Ok(());
        }
        let full = self.context.global.detail() >= Detail::Tasks;
        let _quiet = self.reporter.hold();
        Ok(self.context.output.show(&plan_text::all_passes(outcome, self.context.stdout_style(), full))?)
    }
}

/// Returns how many members are healthy, and how many there are.
fn count_healthy_members(outcome: &Outcome, finished: &Finished) -> Option<(usize, usize)> {
    let health = finished.health.as_ref().map(|health| {
        let outsiders = health.unknown_hosts().iter().filter(|host| host.serves).count();
        (health.healthy() + outsiders, health.members.len() + outsiders)
    });
    // A playbook can run on hosts that have no members.
    health.filter(|(healthy, _)| *healthy > 0 || !outcome.run.founded)
}
