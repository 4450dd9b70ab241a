//! Ranks the hosts that still have a member's data.

use diagnosis::why::crash_cause;
use etcd::signature::Message;
use etcd::wal::Wal;
use model::cluster::bootstrap::{Damage, Found};
use model::cluster::{Cluster, Survivor};
use model::desired::addresses::peer_url;
use model::desired::config::peer_url_in;
use model::host::HostFacts;
use model::inventory::Host;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Whether the member has lost the disk with its log. A failed first start also leaves a database, which is empty.
fn has_only_database(facts: &HostFacts) -> bool {
    facts.data_files.has_database_without_wal() && facts.config.join.is_none()
}

/// Whether the member is down, and has a log without a database.
fn has_only_log(facts: &HostFacts) -> bool {
    facts.has_wal() && facts.data_files.lacks_database() && !facts.unit.ready()
}

/// Whether nothing shows that the member's database is damaged, missing or too old for its log.
#[must_use]
pub fn has_usable_database(facts: &HostFacts) -> bool {
    let crashes_for_database =
        crash_cause(facts).is_some_and(|cause| matches!(cause.message, Message::BrokenDb | Message::DbMissing));
    facts.may_have_database() && !crashes_for_database
}

/// The survivors, the best one first: by the end of their logs, as raft would elect them.
#[must_use]
pub fn survivors<'a>(cluster: &Cluster<'a>, wals: &BTreeMap<String, Wal>) -> Vec<Survivor<'a>> {
    let survivor = |(host, facts): (&'a Host, &HostFacts)| {
        let url = facts.config.environment.as_deref().and_then(peer_url_in);
        let found = Found::on(host, facts);
        let crash = crash_cause(facts).filter(|cause| cause.needs_new_member).map(|cause| cause.cause);
        Survivor {
            host,
            last: wals.get(&host.name).map(|wal| wal.end.last()),
            damage: found
                .damage
                .map(Damage::describe)
                .or(has_only_database(facts).then_some("the write-ahead log is gone"))
                .or(has_only_log(facts).then(|| Damage::NoDatabase.describe()))
                .or(crash),
            has_database: has_usable_database(facts),
            cluster: found.cluster(),
            moved: url.is_some_and(|url| url != peer_url(host)),
        }
    };
    let has_any_part = |facts: &HostFacts| facts.has_data() || has_only_database(facts) || has_only_log(facts);
    let mut survivors: Vec<_> = cluster.observed().filter(|(_, facts)| has_any_part(facts)).map(survivor).collect();
    survivors.sort_by_key(|survivor| (survivor.damage.is_some(), !survivor.has_database, Reverse(survivor.last)));
    survivors
}
