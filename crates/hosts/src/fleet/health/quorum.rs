//! Finds out on the hosts whether their members have a quorum. That they refuse the controller says nothing about it.

use crate::fleet::state::hosts::Fleet;
use crate::host::{AS_USER, Script, UNTRUSTED};
use futures::future::join_all;
use model::desired::config::own_address;
use model::desired::deployed::as_deployed;
use model::host::{USER, with_parameters};
use model::inventory::Host;

const CONFIRMED: &str = "a quorum has confirmed the read";

/// etcd asks for the user only after a quorum has confirmed a read.
fn shows_quorum(said: &str) -> bool {
    [CONFIRMED, "etcdserver: user name", "etcdserver: permission denied"].iter().any(|words| said.contains(words))
}

impl Fleet {
    /// The hosts whose members are part of a quorum.
    pub async fn hosts_in_quorum(&self) -> Vec<String> {
        let hosts = self.inventory.hosts.iter();
        let answers = hosts.map(async |host| shows_quorum(&self.read_on(host, None).await?).then(|| host.name.clone()));
        join_all(answers).await.into_iter().flatten().collect()
    }

    /// Whether a member elsewhere is part of a quorum, as far as the inventory's hosts can ask it with their own certificates.
    pub(crate) async fn is_in_quorum(&self, url: &str) -> bool {
        let answers = join_all(self.inventory.hosts.iter().map(|host| self.read_on(host, Some(url)))).await;
        answers.iter().flatten().any(|said| shows_quorum(said))
    }

    /// Without `url`, the host asks its own member.
    async fn read_on(&self, host: &Host, url: Option<&str>) -> Option<String> {
        let facts = self.facts(host).await.ok().filter(|facts| url.is_some() || facts.unit.ready())?;
        let etcdctl = format!("{}/etcdctl", facts.generation()?.release_folder()?);
        let endpoint = own_address(as_deployed(host, &facts).as_ref().unwrap_or(host)).url();
        let text = with_parameters(
            &[
                ("ACCOUNT", &USER),
                ("CONFIG", &host.paths.config),
                ("ETCDCTL", &etcdctl),
                ("ENDPOINT", &url.unwrap_or(&endpoint)),
                ("CONFIRMED", &CONFIRMED),
            ],
            &[UNTRUSTED, AS_USER, include_str!("quorum.sh")].concat(),
        );
        let said = self.connection(host).await.ok()?.run(Script::read_only("ask for a quorum", &text)).await.ok()?;
        Some(String::from_utf8_lossy(&said).into_owned())
    }
}
