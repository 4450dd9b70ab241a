//! Answers the planner's questions in the preview of advice, without a round trip.

use super::rescope::{find_same_machine, is_host_known};
use super::stand_ins::{is_fresh_host, make_up_backup, make_up_fresh_facts};
use crate::planner::evidence::{Evidence, Need, Origin};
use crate::request::{Data, Intent, Request};
use model::cluster::own_writes::OwnWrites;
use model::cluster::{Cluster, Fact, Needs};
use model::host::{OtherHost, Stage};
use model::inventory::Host;
use std::sync::Arc;

/// Why the preview of advice cannot go on with what was observed.
#[derive(Debug)]
pub(super) enum Gap {
    /// The caller has to find this out, and begin the preview again.
    Ask(Need),
    /// Finding it out would take too long for advice. The preview ends here, and has met no refusal.
    TooCostly,
}

/// What the command that gives the advice has observed and found out.
#[derive(Clone, Copy)]
pub(super) struct Knowledge<'a> {
    pub cluster: &'a Cluster<'a>,
    pub evidence: &'a Evidence,
}

/// Puts the answer to the planner's question `need` into `answers`, or returns why there is none.
pub(super) fn answer_need(
    known: Knowledge<'_>,
    request: &Request,
    need: Need,
    answers: &mut Evidence,
) -> Result<(), Gap> {
    match need {
        // These are cheap. The caller has the answer, or finds it out.
        Need::Observation(needs) => {
            require_observation(known, &request.intent, needs)?;
            answers.needs = needs;
        }
        Need::Quorum => {
            let Some(hosts_in_quorum) = &known.evidence.cluster.members.in_quorum else { return Err(Gap::Ask(need)) };
            answers.cluster.members.in_quorum = Some(hosts_in_quorum.clone());
        }
        Need::Hosts(hosts) => {
            for host in &hosts {
                answer_facts_of_host(known.cluster, host, answers)?;
            }
        }
        Need::Answers(hosts) => answer_relayed_calls(known.evidence, hosts, answers)?,
        Need::Logs
        | Need::BasesForLogs(_)
        | Need::Databases
        | Need::UnusedData
        | Need::Backup
        | Need::FailedDeploys => {
            return Err(Gap::Ask(need));
        }

        // These take long, so assume that nothing stands in the way: no clients, and no v2 keys.
        Need::Clients => answers.clients = Some(Vec::new()),
        Need::Connections(_) => answers.cluster.connections = Some(Default::default()),
        Need::IssuedCertificates => answers.issued_certificates = Some(Default::default()),
        // Advice that creates a cluster says so, and the deploy itself then names the signs of an earlier one.
        Need::PastService => answers.cluster.past_service = Some(Default::default()),
        Need::CaKey => answers.ca_key = Some(Ok(())),
        Need::Firewalls => answers.cluster.firewalls = Some(Default::default()),
        Need::UnresolvedNames => answers.cluster.unresolved_names = Some(Vec::new()),
        Need::Users => answers.cluster.users = Some(None),
        Need::RemovedUsers => answers.cluster.removed_users = Some(Default::default()),
        Need::RefusedPasswords => answers.cluster.refused_passwords = Some(Default::default()),
        Need::V2KeysOn(hosts, folder) => answers.assume_no_v2_keys(hosts, folder.as_ref()),
        Need::OwnWrites(suspect) => {
            if is_advised_for_own_writes(request) {
                return Err(Gap::TooCostly);
            }
            answers.cluster.own_writes.push((*suspect, OwnWrites::None));
        }

        // A restore gets a made-up snapshot: intact, empty, without users, and not older than any backup.
        Need::Snapshot(origin) => answer_with_made_up_snapshot(known.cluster, origin, answers)?,
        Need::Proof => answers.of_snapshot.proven = true,
        Need::Revision => answers.cluster.revision = Some(0),
        Need::Hash(revision) => _ = answers.of_snapshot.hashes.insert(revision, 0),
        Need::Auth => answers.cluster.auth = Some(None),
        Need::UnsavedOldData => answers.cluster.unsaved_old_data = Some(Vec::new()),
        Need::NewerBackup(_, revision) => _ = answers.newer_backups.insert(revision, Default::default()),

        Need::TakeOver => answers.takes_over = Some(false),
        Need::PutBack { .. } => return Err(Gap::TooCostly),
    }
    Ok(())
}

/// Stores a made-up snapshot in `answers`, in the place of a download or a copy. That does not work for continuing or undoing
/// a restore, which compares the real snapshot with the hosts' record.
fn answer_with_made_up_snapshot(cluster: &Cluster<'_>, origin: Origin, answers: &mut Evidence) -> Result<(), Gap> {
    if has_begun_restore(cluster) {
        return Err(Gap::TooCostly);
    }
    let snapshot = match &origin {
        Origin::Backup(name) => make_up_backup(name),
        Origin::Survivor(host, _) => make_up_backup(&host.name),
        Origin::Before(..) => return Err(Gap::TooCostly),
    };
    answers.set_snapshot(origin, snapshot);
    Ok(())
}

/// Has the caller observe again, unless its observation has the parts that the planner `needs`, or a stand-in will do.
fn require_observation(known: Knowledge<'_>, intent: &Intent, mut needs: Needs) -> Result<(), Gap> {
    if !depends_on_pki_folder(intent) {
        needs.pki = known.evidence.needs.pki;
    }
    if is_observed_with(known, needs) { Ok(()) } else { Err(Gap::Ask(Need::Observation(needs))) }
}

/// Whether the PKI folder decides if the command is accepted. A restore, and the deploy that migrates an old cluster by one, read the
/// folder only to warn of a new CA, so a made-up one will do.
fn depends_on_pki_folder(intent: &Intent) -> bool {
    !matches!(intent, Intent::Restore { .. } | Intent::Deploy { prune: false, .. })
}

/// Whether the observation has all optional parts that the planner `needs`.
fn is_observed_with(known: Knowledge<'_>, needs: Needs) -> bool {
    let requested = known.evidence.needs;
    let has_members = requested.members || known.cluster.members.is_some();
    let has_pki = requested.pki || matches!(known.cluster.local.pki, Fact::Known(_));
    let lacks_a_part =
        (needs.members && !has_members) || (needs.pki && !has_pki) || (needs.hashes && !requested.hashes);
    !lacks_a_part
}

/// Stores the observed facts of a host in `answers`. A host that only etcd's member list has counts as unreachable.
/// Any other host would need a new connection.
fn answer_facts_of_host(cluster: &Cluster<'_>, host: &Host, answers: &mut Evidence) -> Result<(), Gap> {
    let key = OtherHost::of(host);
    if is_fresh_host(&host.name) {
        answers.hosts.insert(key, Some(Arc::new(make_up_fresh_facts(host))));
    } else if let Some(observed_host) = find_same_machine(cluster.inventory, host) {
        let facts_if_reached = cluster.facts.of(&observed_host.name).required().ok();
        answers.hosts.insert(key, facts_if_reached.cloned());
    } else if is_host_known(cluster, host) {
        answers.hosts.entry(key).or_insert(None);
    } else if !answers.hosts.contains_key(&key) {
        return Err(Gap::TooCostly);
    }
    Ok(())
}

/// Copies into `answers` what the members on these hosts have answered when other hosts called them. The caller has to make the
/// calls that are missing, except to the made-up new host.
fn answer_relayed_calls(known: &Evidence, hosts: Vec<OtherHost>, answers: &mut Evidence) -> Result<(), Gap> {
    let mut uncalled_hosts = Vec::new();
    for host in hosts {
        if is_fresh_host(&host.name) {
            answers.cluster.members.answers.insert(host, None);
        } else if let Some(report) = known.cluster.members.answers.get(&host) {
            answers.cluster.members.answers.insert(host, report.clone());
        } else {
            uncalled_hosts.push(host);
        }
    }
    if uncalled_hosts.is_empty() { Ok(()) } else { Err(Gap::Ask(Need::Answers(uncalled_hosts))) }
}

/// Whether the command may be accepted only because a member has writes that the others lack. Its preview must not assume the
/// opposite.
fn is_advised_for_own_writes(request: &Request) -> bool {
    request.discards_writes || matches!(request.intent, Intent::Restore { data: Data::Survivor { from: Some(_) }, .. })
}

/// Whether the hosts record a restore that has not reached its last stage.
fn has_begun_restore(cluster: &Cluster<'_>) -> bool {
    cluster.last_restore().is_some_and(|restore| !restore.is_at(Stage::Done))
}
