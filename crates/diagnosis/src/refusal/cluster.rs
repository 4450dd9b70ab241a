//! The refusals for the errors of the cluster's model.

use super::ChangeObstacle;
use super::steps::{
    Joint::{self, Also, And, Or, OrElse, Sentence},
    Refusal,
};
use crate::cause::Cause;
use crate::command::{Command, Source};
use crate::fitness::Objection;
use common::error::ExitStatus;
use common::words::ValueProblem;
use model::cluster::gate::{Closed, FirstStep};
use model::cluster::health::AccessDenial;
use model::cluster::left_out::{KEEP_RIVAL, retirement};
use model::cluster::replacement::Refused;
use model::cluster::restore::Unfinished;
use model::cluster::space::{choose_quota_for, setting_for};
use model::cluster::{ExpiredCa, Restriction};
use model::desired::stopovers::NoStopovers;
use model::host::HostFacts;
use model::inventory::Host;

impl Refusal {
    /// `None` unless the host's member is retired, and still has its data.
    #[must_use]
    pub fn of_retired(host: &Host, facts: &HostFacts) -> Option<Self> {
        let (_, step) = retirement(host, facts)?;
        let successors = facts.retirement.successors.iter().map(ToString::to_string).collect();
        Some(Self::of(Cause::Retired { successors }).text(Also, step))
    }

    #[must_use]
    pub fn of_objections(objections: Vec<Objection>, exit: ExitStatus) -> Self {
        let mut hints: Vec<String> = objections.iter().filter_map(|objection| objection.hint.clone()).collect();
        hints.dedup();
        // Refusals are signs of one cause, such as another etcd. Each failure needs a remedy of its own.
        if exit == ExitStatus::Refused {
            hints.truncate(1);
        }
        let refusal = Self::of_all(objections.into_iter().map(Cause::Unfit).collect()).with_exit(exit);
        hints.into_iter().fold(refusal, |refusal, hint| refusal.text(Also, hint))
    }

    #[must_use]
    pub fn of_gate(reason: Closed, first: Option<FirstStep>) -> Self {
        let refusal = Self::of(Cause::Gate(reason.into()));
        match first {
            Some(step) => refusal.first(step),
            None => refusal.text(Also, "`etcd-ha explain` checks all members, and names what to repair first"),
        }
    }

    /// Adds the step that gives a full database of `size` bytes a higher quota.
    pub(super) fn raise_quota(self, joint: Joint, size: u64) -> Self {
        let edit = format!("write `{}` into the inventory's `etcd.settings` and run ", setting_for(size));
        self.run(joint, &edit, Command::DeployWithQuota(choose_quota_for(size)), "")
    }

    /// Adds the step after which etcd accepts this machine's credentials.
    fn log_in(self, denial: &AccessDenial) -> Self {
        if matches!(denial, AccessDenial::Admin { has_ca_key: true, .. }) {
            return self.command(Command::Repair, " issues a new one");
        }
        self.text(Also, denial.remedy())
    }

    pub(super) fn first(self, step: FirstStep) -> Self {
        match step {
            FirstStep::Start(host) => self.command(Command::Start(vec![host]), " starts it"),
            FirstStep::RepairOrReplace(host) => {
                self.text(Also, "repair it first").run(OrElse, "replace it: ", Command::Replace(host), "")
            }
            FirstStep::ReachOrReplace(host) => self.text(Also, format!("make `{host}` reachable again")).run(
                Or,
                "if it is gone permanently, run ",
                Command::ReplaceWithNew(host),
                "",
            ),
            FirstStep::Prune => {
                self.command(Command::Prune, " removes it").text(Or, "add its host to the inventory, and repair it")
            }
            FirstStep::StopBoth => self.command(
                Command::STOP,
                " stops both members, and clients with them; `etcd-ha deploy` then changes and starts \
                     them",
            ),
            FirstStep::LogIn(denial) => self.log_in(&denial),
            FirstStep::RaiseQuota(full) => {
                self.raise_quota(Also, full.size).text(Also, "`etcd-ha explain` says how to free space instead")
            }
            FirstStep::Explain => self.text(Also, "`etcd-ha explain` says what to do"),
            FirstStep::RemoveRival(host) => self
                .command(Command::remove(&host), " stops its etcd permanently, and keeps its data")
                .text(Also, KEEP_RIVAL),
            FirstStep::ReplaceData(host) => {
                self.command(Command::Replace(host), " puts that member's data aside, and has the majority send theirs")
            }
            FirstStep::CompareData => {
                self.text(Also, "`etcd-ha explain` compares the members, and names the next step")
            }
        }
    }
}

impl From<AccessDenial> for Refusal {
    fn from(denial: AccessDenial) -> Self {
        Self::of(Cause::Credentials { refusal: denial.clone(), has_quorum: false }).log_in(&denial)
    }
}

impl From<Restriction> for Refusal {
    fn from(restriction: Restriction) -> Self {
        let refusal = Self::of(Cause::Restricted(restriction.clone()));
        match restriction {
            Restriction::ReadOnly => refusal.text(
                Also,
                "`status`, `explain`, `etcdctl`, `backup`, `usage` and `maintain` work; change the \
                     members with what set them up. For static pods of kubeadm, `managed_by: kubeadm` in the place of `read_only: true` \
                     allows repairs, restores and scheduled backups",
            ),
            Restriction::Rewritten { file, .. } => Self { file: Some(file), ..refusal }
                .text(Also, "turn off the tool that set the members up")
                .command(Command::Repair, " puts etcd-ha's unit back"),
            Restriction::NotTakenOver { file, .. } => Self { file: Some(file), ..refusal }
                .command(Command::TakeOver, " does that, with one restart each; `--dry-run` shows what changes"),
        }
    }
}

impl From<Unfinished> for Refusal {
    fn from(unfinished: Unfinished) -> Self {
        let refusal = Self::of(Cause::Restoring(unfinished.clone()));
        let refusal = if unfinished.undoing {
            refusal.command(Command::UNDO, " finishes it")
        } else {
            refusal.command(Command::Restore(Source::Interrupted, Vec::new()), " finishes it").run(
                And,
                "",
                Command::UNDO,
                " returns to the data from before",
            )
        };
        refusal.run(Also, "if that fails, ", Command::RESTORE_FILE_AGAIN, " begins another restore")
    }
}

impl From<ExpiredCa> for Refusal {
    fn from(expired: ExpiredCa) -> Self {
        let refusal = Self::of(Cause::CaExpired(expired.clone()));
        let new_ca = Command::NewCa { supersedes: false };
        if expired.is_external {
            refusal
                .text(
                    Also,
                    "renew the files of `certificates` on all hosts, then run `etcd-ha stop` and `etcd-ha \
                     deploy`",
                )
                .run(Or, "replace the CA with ", new_ca, "")
        } else {
            refusal
                .text(Also, "members with an expired CA reject each other, so restart none of them")
                .command(Command::RenewCa, " extends the CA")
                .run(And, "", new_ca, " replaces it")
        }
    }
}

impl From<Refused> for Refusal {
    fn from(refused: Refused) -> Self {
        let refusal = Self::of(Cause::NotReplaced(refused.clone()));
        let usage = |hint: &str| refusal.clone().with_exit(ExitStatus::Usage).text(Also, hint);
        match refused {
            Refused::NoAddress(address) if address.contains(['.', ':']) => {
                usage(&format!("the new host needs a name: `--with NAME={address}`"))
            }
            Refused::NoAddress(name) => usage(&format!("add it: `--with {name}=ADDRESS`")),
            Refused::NoPlace => usage(
                "write the new host into it, and run `etcd-ha deploy`; then `etcd-ha remove` the old \
                     one",
            ),
            Refused::NoHost(_) => usage(
                "check the name; `etcd-ha status` lists the members. If it was replaced already, \
                     nothing is left to do",
            ),
            Refused::NameInUse { .. } => usage("give the new host the name of the old one, or one that is not in use"),
            Refused::Stopped(name) => refusal
                .command(
                    Command::Start(vec![name]),
                    " starts it; then the cluster can spare a member all the time while it moves",
                )
                .text(Sentence, "if its data is damaged, `etcd-ha explain` says so"),
            Refused::Shrinks { old, .. } => refusal.text(Also, "name a new host").run(
                Also,
                "or, if that is what you want, ",
                Command::Remove(old),
                "",
            ),
            Refused::NoSpare(_) => {
                refusal.text(Also, "repair the other members first, or give the new host another name")
            }
            Refused::SameData(_) => refusal.text(
                Also,
                "if it is the same machine, change its `address` in the inventory, and run `etcd-ha \
                     deploy`; if it is a clone, use a host without that data",
            ),
        }
    }
}

impl From<ValueProblem> for Refusal {
    fn from(ValueProblem { message, help }: ValueProblem) -> Self {
        let refusal = Self::of(Cause::Unsupported(message));
        match help {
            Some(help) => refusal.text(Also, help),
            None => refusal,
        }
    }
}

impl From<NoStopovers> for Refusal {
    fn from(error: NoStopovers) -> Self {
        match error {
            NoStopovers::Unsupported(finding) => finding.into(),
            NoStopovers::Limited { version, stopover, hosts } => {
                ChangeObstacle::StopoverLimited { version, stopover, hosts }.into()
            }
        }
    }
}
