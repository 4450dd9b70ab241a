//! How large a request to the members can be.

use model::inventory::Inventory;

/// etcd's defaults of `max-txn-ops` and `max-request-bytes`.
const MAX_OPERATIONS: usize = 128;
pub(crate) const MAX_REQUEST: usize = 3 << 19;
/// The bytes of a request that are reserved for its header.
pub(crate) const HEADER: usize = 1024;

/// What one transaction can have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    pub keys: usize,
    pub bytes: usize,
}

/// A higher setting may not be deployed yet, so only a lower one counts.
pub(crate) fn limits(inventory: &Inventory) -> Limits {
    let lowest = |option: &str, default: usize| {
        inventory.hosts.iter().filter_map(|host| host.settings.get(option)?.parse().ok()).fold(default, usize::min)
    };
    // The transaction around each key counts as one more operation, and the request has a header.
    Limits {
        keys: lowest("max-txn-ops", MAX_OPERATIONS).saturating_sub(1),
        bytes: lowest("max-request-bytes", MAX_REQUEST).saturating_sub(HEADER),
    }
}
