//! What kubeadm keeps for itself, and how the user does it there.

use super::{CHANGE_OPTIONS, MANIFEST, RENEW_CERTIFICATES};

/// A change that etcd-ha refuses on static pods of kubeadm.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KubeadmsWork {
    #[error("kubeadm decides the members' version")]
    Version,
    #[error("kubeadm decides the members' settings, and the pod on `{host}` lacks the inventory's `{option}`")]
    Setting { option: String, host: String },
    #[error("the data has {size} bytes, which is not below the quota in the pods' manifests")]
    Quota { size: u64 },
    #[error("kubeadm writes the members' manifests")]
    Manifests,
    #[error("kubeadm issues the members' certificates")]
    Certificates,
    #[error("only kubeadm can make `{name}` a control-plane node")]
    NewNode { name: String },
    #[error("only kubeadm can take its cluster down")]
    Reset,
    #[error("`deploy` removes no member of kubeadm's cluster")]
    Pruning,
    #[error("etcd-ha sets no users and no firewall rules on kubeadm's cluster")]
    Access,
    #[error("etcd-ha neither reboots a node of Kubernetes nor kills its pod for a drill")]
    Disruption,
}

impl KubeadmsWork {
    /// How the user makes the change.
    #[must_use]
    pub fn describe_way(&self) -> String {
        match self {
            Self::Version => "run `kubeadm upgrade apply` on one control-plane node, and `kubeadm upgrade node` on each other one; the \
                              inventory's `etcd.version` only follows"
                .to_owned(),
            Self::Setting { .. } => format!("delete the setting from the inventory; or {CHANGE_OPTIONS}"),
            Self::Quota { .. } => format!(
                "write a higher `--quota-backend-bytes` into {MANIFEST} on each host. To keep that flag afterwards, {CHANGE_OPTIONS}"
            ),
            Self::Manifests => format!("to change them, {CHANGE_OPTIONS}"),
            Self::Certificates => format!("run `{RENEW_CERTIFICATES}` on each control-plane node"),
            Self::NewNode { .. } => "run `kubeadm join --control-plane` there, and give the host an entry like the others in the \
                                     inventory; `etcd-ha remove` first takes a dead member out"
                .to_owned(),
            Self::Reset => "run `kubeadm reset` on each node; it deletes the member's data".to_owned(),
            Self::Pruning => "run `kubeadm reset` on the node that leaves, or `etcd-ha remove NAME=ADDRESS`".to_owned(),
            Self::Access => "delete `clients`, `auth.enabled` and `firewall` from the inventory".to_owned(),
            Self::Disruption => "run `kubectl drain`, reboot the node, and wait for `etcd-ha health` before the next one".to_owned(),
        }
    }
}
