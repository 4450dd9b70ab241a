//! Whether a member's data may have writes that the others lack.
//!
//! A majority is no proof. Members that have started with empty or old disks can outvote the only one with all data.

use crate::inventory::Host;
use etcd::snapshot::Unshared;
use etcd::wal::LogRelation;

/// Why a member's data is compared with another's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Suspicion {
    /// Its hash is unknown.
    NotHashed,
    /// Its hash is unknown, and the cluster has units that start etcd without its data.
    MayBeOutvoted,
    /// Its data differs, or the cluster does not accept it.
    Differs,
}

impl Suspicion {
    /// Whether both databases have to be downloaded, given how the member's log relates to the other's.
    #[must_use]
    pub fn needs_databases(self, logs: LogRelation) -> bool {
        match logs {
            LogRelation::Conflict | LogRelation::Ahead => true,
            LogRelation::Unknown => self != Self::NotHashed,
            LogRelation::Contained => self == Self::Differs,
        }
    }
}

/// The question whether the data on `host` has writes that the data on `other` lacks.
#[derive(Debug, Clone, PartialEq)]
pub struct Suspect {
    pub host: Host,
    pub other: Host,
    pub suspicion: Suspicion,
}

/// How much a command does to answer that question.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Effort {
    /// It compares only small databases.
    Quick,
    #[default]
    Compare,
    /// It also saves data with writes of its own as a backup.
    CompareAndSave,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OwnWrites {
    /// The others have all of them, or there is no readable data.
    None,
    Found(Sides),
    /// The comparison failed for this reason.
    Unknown(String),
    /// The comparison takes too long for [`Effort::Quick`].
    NotCompared,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Sides {
    pub own: Side,
    pub other: Side,
    /// The number of keys whose last change the other side lacks. 0 if only the log has such changes.
    pub unshared_keys: u64,
    /// The path of the backup of the own side, or why saving it failed. `None` if the command saves nothing.
    pub backup: Option<Result<String, String>>,
    /// Whether the backup lacks writes that are only in the log.
    pub backup_lacks_log: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Side {
    pub host: String,
    pub keys: u64,
    pub revision: i64,
}

fn keys(number: u64) -> String {
    if number == 1 { "1 key".to_owned() } else { format!("{number} keys") }
}

impl Side {
    fn describe(&self) -> String {
        format!("{} has {} at revision {}", self.host, keys(self.keys), self.revision)
    }
}

impl Sides {
    /// One sentence each.
    #[must_use]
    pub fn describe(&self) -> Vec<String> {
        let Self { own, other, .. } = self;
        let lacking = match self.unshared_keys {
            0 => format!("the last writes in the log of {}", own.host),
            number => format!("the last change of {} on {}", keys(number), own.host),
        };
        let backup = match &self.backup {
            Some(Ok(path)) if self.backup_lacks_log => {
                format!("the data of {} is saved as a backup, without the last entries of its log: {path}", own.host)
            }
            Some(Ok(path)) => format!(
                "the data of {} is saved as a backup, for `etcd-ha backup diff` and `etcd-ha backup put-back`: {path}",
                own.host
            ),
            Some(Err(why)) => format!("the data of {} could not be saved as a backup: {why}", own.host),
            None => format!("a command that drops the data of {} first saves it as a backup", own.host),
        };
        vec![format!("{}; {}", own.describe(), other.describe()), format!("{} lacks {lacking}", other.host), backup]
    }
}

/// The number of keys whose last change only the member may have. The logs of two clusters count as a conflict.
#[must_use]
pub fn keys_at_risk(unshared: Unshared, logs: LogRelation) -> u64 {
    let Unshared { missing, compacted, other_value, shares_a_write, is_contradicted } = unshared;
    let all = missing + compacted + other_value;
    if missing > 0 || is_contradicted {
        return all;
    }
    match logs {
        LogRelation::Conflict | LogRelation::Ahead => all,
        // Both members got the same writes, so other values are damage.
        LogRelation::Contained => 0,
        LogRelation::Unknown if other_value <= 1 && shares_a_write => 0,
        LogRelation::Unknown => all,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use LogRelation::*;

    #[test]
    fn only_age_and_damage_put_no_key_at_risk() {
        let apart = Unshared::default();
        let related = Unshared { shares_a_write: true, ..apart };
        for (what, unshared, logs, want) in [
            ("one corrupt value", Unshared { other_value: 1, ..apart }, Contained, 0),
            ("one corrupt value, and no log", Unshared { other_value: 1, ..related }, Unknown, 0),
            ("several other values, and no log", Unshared { other_value: 2, ..related }, Unknown, 2),
            ("a second cluster wrote the same key", Unshared { other_value: 1, ..related }, Conflict, 1),
            ("an old copy", Unshared { compacted: 9, ..related }, Unknown, 0),
            ("nothing in common", Unshared { compacted: 9, ..apart }, Unknown, 9),
            ("restored by hand, and used", Unshared { compacted: 9, ..related }, Conflict, 9),
            ("restored by hand, and not used", related, Conflict, 0),
            ("the logs have met again", Unshared { missing: 2, compacted: 1, ..related }, Contained, 3),
            ("and were compacted", Unshared { compacted: 3, is_contradicted: true, ..related }, Contained, 3),
        ] {
            assert_eq!(keys_at_risk(unshared, logs), want, "{what}");
        }
    }
}
