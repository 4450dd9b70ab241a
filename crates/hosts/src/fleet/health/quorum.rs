//! Finds out on the hosts whether their members have a quorum. That they refuse the controller says nothing about it.

use crate::fleet::scripts::AskQuorumScript;
use crate::fleet::{FactsCache, HostHandle};
use crate::host::Script;
use etcd::api::CallError;
use futures::future::join_all;
use model::desired::addresses::own_address;
use model::desired::deployed::as_deployed;
use model::host::{HostFacts, OtherHost, USER};

const CONFIRMED: &str = "a quorum has confirmed the read";

/// etcd asks for the user only after a quorum has confirmed a read.
fn shows_quorum(said: &str) -> bool {
    [CONFIRMED, "etcdserver: user name", "etcdserver: permission denied"].iter().any(|words| said.contains(words))
}

/// Returns the names of the hosts whose members are part of a quorum. Each host asks its own member, so this works even if
/// the members refuse this machine's certificate.
pub async fn find_hosts_in_quorum(facts_cache: &FactsCache) -> Vec<String> {
    let hosts = facts_cache.hosts();
    let answers = join_all(hosts.iter().map(|host| is_own_member_in_quorum(facts_cache.at(host)))).await;
    let mut host_names = Vec::new();
    for (host, is_in_quorum) in hosts.iter().zip(answers) {
        if is_in_quorum {
            host_names.push(host.name.clone());
        }
    }
    host_names
}

/// Whether the host finds its own member in a quorum. False if the member does not run, or the host cannot be asked.
async fn is_own_member_in_quorum(host: HostHandle<'_>) -> bool {
    let Ok(facts) = host.facts().await else { return false };
    if !facts.unit.ready() || facts.runtime.is_halted() {
        return false;
    }
    // The inventory may have a new address that is not deployed yet.
    let deployed_host = as_deployed(&host, &facts);
    let url = own_address(deployed_host.as_ref().unwrap_or(&host)).url();
    does_quorum_confirm_read(host, &facts, &url).await
}

/// Whether any of the inventory's hosts, with its own certificate, finds the member of `target` in a quorum at `url`.
pub(crate) async fn is_member_in_quorum(facts_cache: &FactsCache, target: &OtherHost, url: &str) -> bool {
    let attempts = facts_cache.hosts().iter().map(async |host| {
        let Ok(facts) = facts_cache.get_or_observe(host).await else { return false };
        let read = async {
            let is_confirmed = does_quorum_confirm_read(facts_cache.at(host), &facts, url).await;
            if is_confirmed { Ok(()) } else { Err(CallError::Tcp("no quorum has confirmed a read".to_owned())) }
        };
        facts_cache.connections.call_unless_silent(target, Some(host), read).await.is_ok()
    });
    join_all(attempts).await.contains(&true)
}

/// Has etcdctl on `host` make a linearizable read at `url`, which needs a quorum. False also if etcdctl cannot be run.
async fn does_quorum_confirm_read(host: HostHandle<'_>, facts: &HostFacts, url: &str) -> bool {
    let Some(release_folder) = facts.generation().and_then(|active| active.release_folder()) else { return false };
    let script = AskQuorumScript {
        account: &USER,
        config: &host.paths.config,
        etcdctl: &format!("{release_folder}/etcdctl"),
        endpoint: &url,
        confirmed: &CONFIRMED,
    }
    .text();
    let Ok(connection) = host.connection().await else { return false };
    let Ok(output) = connection.run(Script::read_only("ask for a quorum", &script)).await else { return false };
    shows_quorum(&String::from_utf8_lossy(&output))
}
