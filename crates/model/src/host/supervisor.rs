//! What runs a member, and what follows from that. Each question names every case, so that a new one cannot be forgotten.

/// What starts a member the next time.
///
/// [`HostFacts::supervisor`](super::HostFacts::supervisor) is the observed value.
/// [`Host::supervisor`](crate::inventory::Host::supervisor) is the value after a deploy, which is known without an observation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Supervisor {
    /// The unit of etcd-ha. A host without a member of the inventory's cluster has this value, too.
    #[default]
    OwnUnit,
    OtherUnit(OtherUnit),
    /// The member is a static pod of kubeadm. etcd-ha stops and starts it by moving its manifest.
    Kubelet,
}

/// How etcd-ha treats a unit that something else has written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OtherUnit {
    /// A takeover can replace the unit.
    Adopted,
    /// Another tool keeps managing the member, and etcd-ha changes nothing.
    ReadOnly,
    /// The unit has taken the place of ours. The member's other files are still ours.
    InPlaceOfOurs,
}

use OtherUnit::{Adopted, InPlaceOfOurs, ReadOnly};

impl Supervisor {
    /// Whether etcd-ha has written the member's options and certificates.
    #[must_use]
    pub fn uses_our_files(self) -> bool {
        match self {
            Self::OwnUnit | Self::OtherUnit(InPlaceOfOurs) => true,
            Self::OtherUnit(Adopted | ReadOnly) | Self::Kubelet => false,
        }
    }

    /// Whether the member's etcd is a release that etcd-ha has installed. Another one may be too old, or lack etcd's tools.
    #[must_use]
    pub fn uses_our_programs(self) -> bool {
        self.uses_our_files()
    }

    /// Whether etcd-ha has to leave the member's unit and files as it has found them, unless the user allows a takeover.
    #[must_use]
    pub fn forbids_changes_to_files(self) -> bool {
        !self.uses_our_files()
    }

    /// Whether the next start follows our unit, which runs etcd as our user, and never without data.
    #[must_use]
    pub fn starts_by_our_unit(self) -> bool {
        match self {
            Self::OwnUnit => true,
            Self::OtherUnit(_) | Self::Kubelet => false,
        }
    }

    /// Whether the next start follows a unit that etcd-ha has not written.
    #[must_use]
    pub fn starts_by_other_unit(self) -> bool {
        match self {
            Self::OtherUnit(_) => true,
            Self::OwnUnit | Self::Kubelet => false,
        }
    }

    /// Whether systemd stops and starts the member, and the programs that depend on it.
    #[must_use]
    pub fn uses_systemd(self) -> bool {
        match self {
            Self::OwnUnit | Self::OtherUnit(_) => true,
            Self::Kubelet => false,
        }
    }

    /// Whether etcd's programs are only in a container image, from which etcd-ha has to copy them.
    #[must_use]
    pub fn has_programs_in_image(self) -> bool {
        match self {
            Self::Kubelet => true,
            Self::OwnUnit | Self::OtherUnit(_) => false,
        }
    }

    /// Whether kubeadm writes the member's options and certificates, so that etcd-ha has no files to install.
    #[must_use]
    pub fn gets_files_from_kubeadm(self) -> bool {
        match self {
            Self::Kubelet => true,
            Self::OwnUnit | Self::OtherUnit(_) => false,
        }
    }

    /// Whether another tool keeps managing the member for good. Such a member may run in a container.
    #[must_use]
    pub fn stays_with_other_tool(self) -> bool {
        match self {
            Self::OtherUnit(ReadOnly) | Self::Kubelet => true,
            Self::OwnUnit | Self::OtherUnit(Adopted | InPlaceOfOurs) => false,
        }
    }
}
