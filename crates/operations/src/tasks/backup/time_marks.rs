//! The part of `schedule_backups` that installs or removes the unit with which a member notes time marks.

use crate::tasks::scripts::InstallTimeMarksScript;
use crate::tasks::{Summary, TaskContext};
use hosts::fleet::TaskError;
use hosts::host::Script;
use model::cluster::HostNode;
use model::desired::marks_unit;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MarksChange {
    Install,
    Remove,
}

impl MarksChange {
    /// `remove` and `optional` are the parameters of the task. Commands that set `optional` may have an old inventory, and remove nothing.
    pub fn of(node: &HostNode<'_>, remove: bool, optional: bool) -> Option<Self> {
        let (facts, cluster) = (&node.facts, node.cluster);
        if cluster.inventory.backup.rewind && !remove {
            let works = facts.backups.marks_unit == Some(marks_unit(&node.layout()))
                && (facts.backups.notes_marks || !facts.unit.ready());
            return (!works && facts.system.has_etcd_user).then_some(Self::Install);
        }
        let stays = cluster.leaving().is_some_and(|leaving| leaving.name != node.host.name);
        (facts.backups.marks_unit.is_some() && !stays && (remove || !optional)).then_some(Self::Remove)
    }

    pub fn summary(self) -> Summary {
        Summary::new(if self == Self::Install { "note time marks for rewinds" } else { "stop noting time marks" })
    }

    pub async fn apply(self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let layout = node.layout();
        let unit = if self == Self::Install { marks_unit(&layout) } else { String::new() };
        let script = InstallTimeMarksScript { name: &layout.marks_unit(), member: &layout.unit, text: &unit };
        let text = script.text();
        context.run(Script::new("set up the time marks", &text)).await
    }
}
