//! The parser of a host's facts. Each subject has a file, and a test in `hosts` compares their keys with those of the scripts.

mod config;
mod data;
mod files;
pub(super) mod network;
mod service;
mod system;

use self::files::FileLines;
use self::service::UnitLines;
use super::sections::expand;
use crate::host::HostFacts;

/// Each of these gets every line, and stores those of its subject.
const READERS: [fn(&mut HostFacts, &str, &str); 11] = [
    system::read_machine,
    system::read_programs,
    system::read_neighbours,
    service::read_service,
    config::read_config,
    config::read_certificates,
    data::read_data,
    data::read_restores,
    files::read_path_problems,
    files::read_mounts,
    network::read_network,
];

impl HostFacts {
    /// Parses the answer of a host. The host is not trusted: invalid parts are left out, and the checks refuse what is
    /// missing.
    #[must_use]
    pub fn of(answer: &[u8]) -> Self {
        Self::since(None, answer)
    }

    /// Parses an answer that leaves out what the `earlier` facts have.
    pub fn since(earlier: Option<&Self>, answer: &[u8]) -> Self {
        let text = expand(answer);
        let mut facts = Self::default();
        if let Some(earlier) = earlier {
            facts.system.kernel.clone_from(&earlier.system.kernel);
            facts.system.machine.clone_from(&earlier.system.machine);
        }
        let mut file_lines = FileLines::default();
        let mut unit_lines = UnitLines::default();
        for line in text.lines() {
            let (key, value) = line.split_once(' ').unwrap_or((line, ""));
            for read in READERS {
                read(&mut facts, key, value);
            }
            file_lines.read(key, value);
            unit_lines.read(key, value);
            if key == "checked"
                && let Some(earlier) = earlier
            {
                facts.copy_checks_of_new_host(earlier);
            }
        }
        file_lines.add_to(&mut facts);
        unit_lines.add_to(&mut facts);
        facts
    }

    /// Copies the facts that the script leaves out once it has reported them.
    fn copy_checks_of_new_host(&mut self, earlier: &Self) {
        self.system.systemd = earlier.system.systemd;
        self.system.hides_nothing = earlier.system.hides_nothing;
        self.mounts.noexec.clone_from(&earlier.mounts.noexec);
        self.programs.packages.clone_from(&earlier.programs.packages);
    }
}
