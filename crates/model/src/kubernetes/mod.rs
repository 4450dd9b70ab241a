//! How Kubernetes stores its objects in etcd.

mod key;
mod object;

pub use key::{Group, Key, Registry};
pub use object::{AUTOSCALERS, Claim, DEFINITIONS, Details, KEDA_AUTOSCALERS, Object, Uid, encryption};
