//! Processor architectures.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A processor architecture with official etcd releases (the tier-1 platforms on Linux).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Arch {
    /// x86-64.
    Amd64,
    /// 64-bit ARM.
    Arm64,
}

impl Arch {
    /// All architectures.
    pub const ALL: [Self; 2] = [Self::Amd64, Self::Arm64];

    /// Parses the output of `uname -m`. Returns `None` for machines without official releases.
    #[must_use]
    pub fn from_uname(machine: &str) -> Option<Self> {
        match machine {
            "x86_64" => Some(Self::Amd64),
            "aarch64" => Some(Self::Arm64),
            _ => None,
        }
    }

    /// The name in release archives, which is Go's GOARCH.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Amd64 => "amd64",
            Self::Arm64 => "arm64",
        }
    }
}

impl fmt::Display for Arch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_uname() {
        for (machine, arch) in [
            ("x86_64", Some(Arch::Amd64)),
            ("aarch64", Some(Arch::Arm64)),
            ("i686", None),
            ("armv7l", None),
            ("riscv64", None),
            ("", None),
        ] {
            assert_eq!(Arch::from_uname(machine), arch, "{machine}");
        }
    }

    #[test]
    fn text_and_json_use_the_name_in_archives() {
        for arch in Arch::ALL {
            assert_eq!(arch.to_string(), arch.as_str());
            assert_eq!(serde_json::to_value(arch).unwrap(), serde_json::Value::from(arch.as_str()));
        }
    }
}
