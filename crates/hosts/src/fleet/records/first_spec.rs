//! Gives hosts of earlier releases their record of specs. That is no change of a member, so no plan lists it.

use crate::fleet::{Fleet, TaskError};
use crate::host::Script;
use futures::future::join_all;
use model::desired::next_record::present_state;
use model::host::SpecRecord;
use model::inventory::{Host, MemberSpec};

impl Fleet {
    /// Stores the inventory's spec on each host that has its files, but no record of them. If the deploy `has_changed` nothing, a
    /// rollback still undoes the host's last change.
    pub async fn store_first_specs(&self, limit: &[String], has_changed: bool) -> Result<(), TaskError> {
        let store = async |host: &Host| {
            let Some(facts) = self.last_facts(host).await else { return Ok(()) };
            if facts.spec_state().is_some() || facts.unconfirmed().is_some() {
                return Ok(());
            }
            let Some(mut state) = present_state(&self.inventory, host, &facts) else { return Ok(()) };
            if self.desired(host).await?.generation_on(host, &facts) != state.deployed.generation {
                return Ok(());
            }
            state.deployed.spec = MemberSpec::of(&self.inventory, host);
            state.is_changed_since = !has_changed;
            let text = SpecRecord::new(vec![state]).script(&self.observer(host).layout);
            self.connection(host).await?.run(Script::new("store the spec", &text)).await?;
            Ok(())
        };
        let hosts = self.inventory.hosts.iter().filter(|host| limit.is_empty() || limit.contains(&host.name));
        join_all(hosts.map(store)).await.into_iter().collect()
    }
}
