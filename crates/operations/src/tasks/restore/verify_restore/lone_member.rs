//! Checks a member whose data has not left its host. Only `compare_with_copy` can judge its hash, after the opening.

use super::comparison::ask_peer_port;
use crate::tasks::restore::restoring::restoring_script;
use diagnosis::refusal::RecoveryObstacle;
use etcd::api::{CallError, KeyHash};
use hosts::fleet::{Fleet, TaskError};
use hosts::host::Script;
use model::cluster::HostNode;
use model::cluster::problem::Problem;
use model::host::{ComparedBy, RestoreRecord};
use model::inventory::Host;

/// Checks the member's revision and number of keys, and has its host record its hash. Once clients write and compact, the member
/// could not tell that hash any more.
pub(super) async fn check_and_record_hash(
    node: &HostNode<'_>,
    fleet: &Fleet,
    record: &RestoreRecord,
) -> Result<(), TaskError> {
    let host = node.host;
    let Some(hash) = ask_hash_at_restored_revision(fleet, host, record).await? else { return Ok(()) };
    if hash.compacted < record.compacted {
        return Err(describe_difference(format!("({} does not begin at revision {})", host.name, record.revision)));
    }
    if hash.compacted > record.compacted {
        return Ok(());
    }
    if record.compared_by == ComparedBy::KeyCount {
        let counted = fleet.member(host).await?.count_keys(record.revision).await;
        let keys = counted.map_err(|source| TaskError::Member { member: host.name.clone(), source })?;
        if keys != record.keys {
            let what = format!("({} has {keys} keys, and the copy of its data has {})", host.name, record.keys);
            return Err(describe_difference(what));
        }
    }
    let text = restoring_script(node, &format!("write restore/hash {}", hash.hash));
    fleet.connection(host).await?.run(Script::new("record the member's hash", &text)).await?;
    Ok(())
}

/// `None` if the member tells no hash for that revision. A member that has not reached the revision fails.
async fn ask_hash_at_restored_revision(
    fleet: &Fleet,
    host: &Host,
    record: &RestoreRecord,
) -> Result<Option<KeyHash>, TaskError> {
    let mut answer = fleet.member(host).await?.comparable_hash(record.revision, record.compacted).await;
    if answer.as_ref().is_err_and(CallError::is_denied) {
        answer = match ask_peer_port(fleet, host, record, record.revision).await {
            Ok(hash_and_revision) => Ok(hash_and_revision.map(|(hash, _newest)| hash)),
            // The port was reached, so the fault is the member's.
            Err(error @ (CallError::Refused { .. } | CallError::Timeout { .. })) => Err(error),
            Err(error) => {
                fleet.warn(&host.name, format!("its peer port cannot be asked: {error}"));
                Ok(None)
            }
        };
    }
    match answer {
        Err(error) if error.is_compacted_revision() => Ok(None),
        answer => answer.map_err(|source| TaskError::Member { member: host.name.clone(), source }),
    }
}

fn describe_difference(what: String) -> TaskError {
    RecoveryObstacle::RestoredDataDiffers { problem: Problem::Data(what) }.into()
}
