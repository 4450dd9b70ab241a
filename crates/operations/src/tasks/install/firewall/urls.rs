//! The URLs that tell a member's ports and addresses.

use etcd::api::MemberUrl;
use model::desired::config::options_in;
use model::host::HostFacts;
use model::inventory::is_loopback;

pub(super) fn urls(texts: &[String]) -> impl Iterator<Item = MemberUrl> {
    texts.iter().filter_map(|text| text.parse().ok())
}

/// The URLs in an option of the host's active files, if other hosts can reach them. After a rollback, the inventory has others.
pub(super) fn active_urls(facts: &HostFacts, option: &str) -> Vec<MemberUrl> {
    let options = options_in(facts.config.environment.as_deref().unwrap_or_default());
    let list = options.iter().find_map(|line| line.strip_prefix(option)?.strip_prefix('=')).unwrap_or_default();
    list.split(',').filter_map(|text| text.parse::<MemberUrl>().ok()).filter(|url| !is_loopback(url.host())).collect()
}
