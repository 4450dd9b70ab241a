//! The drop-ins with which etcd-ha keeps other units from starting a member that it has stopped. `start_block.sh` writes them.

use super::layout::HostLayout;

/// The name of the drop-in that keeps a member down after a boot if a newer cluster has replaced its own.
pub const BOOT_CHECK_DROP_IN: &str = "etcd-ha-boot-check.conf";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum StartBlock {
    /// A command is moving the member's data. The block outlasts a reboot.
    DataSwap,
    /// The user has stopped the member, and another unit would start it again. A reboot lifts the block.
    Stop,
}

impl StartBlock {
    /// Reads the word that an observation has for a block.
    pub(super) fn from_word(word: &str) -> Option<Self> {
        match word {
            "swap" => Some(Self::DataSwap),
            "stop" => Some(Self::Stop),
            _ => None,
        }
    }

    fn file_name(self) -> &'static str {
        match self {
            Self::DataSwap => "etcd-ha-swapping.conf",
            Self::Stop => "etcd-ha-stopped.conf",
        }
    }

    /// The path of the block's drop-in.
    #[must_use]
    pub fn path(self, layout: &HostLayout) -> String {
        let top_folder = match self {
            Self::DataSwap => "/etc",
            Self::Stop => "/run",
        };
        format!("{top_folder}/systemd/system/{}.d/{}", layout.unit, self.file_name())
    }
}

/// Takes the blocks out of systemd's list of drop-ins, so that no check takes a block for a file of the user.
pub(super) fn drop_blocks_from(drop_ins: &str) -> String {
    let mut paths: Vec<&str> = drop_ins.split(' ').collect();
    for block in [StartBlock::DataSwap, StartBlock::Stop] {
        paths.retain(|path| !path.ends_with(block.file_name()));
    }
    paths.retain(|path| !path.ends_with(BOOT_CHECK_DROP_IN));
    paths.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::HostFacts;

    #[test]
    fn a_blocked_member_is_stopped_although_a_start_is_queued() {
        let facts = HostFacts::of(
            b"start-block stop\nunit ActiveState=inactive\nunit Job=7\n\
              unit DropInPaths=/run/systemd/system/etcd.service.d/etcd-ha-stopped.conf /etc/own.conf",
        );
        assert_eq!(facts.service.start_blocks, [StartBlock::Stop].into());
        assert!(facts.unit.stopped());
        assert_eq!(facts.unit.drop_ins, "/etc/own.conf");
    }
}
