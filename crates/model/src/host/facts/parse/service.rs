//! The facts about the member's unit and its process.

use crate::host::{HostFacts, Process, StartBlock, UnitState, decode, units_in};
use std::collections::BTreeMap;

pub(super) fn read_service(facts: &mut HostFacts, key: &str, value: &str) {
    match key {
        "unit-text" => facts.service.unit_text = Some(decode(value)),
        "replaces" => facts.service.replaces = Some(value.to_owned()),
        "incoming-snapshot" => facts.service.incoming_snapshot = value.parse().ok(),
        "work" => facts.service.work = value.parse().ok(),
        "journal" => facts.service.journal = decode(value),
        "dependents" => facts.service.stopped_dependents.extend(units_in(value)),
        "connection-mark" => facts.service.connection_marks.own = Some(value.to_owned()),
        "unmarked-host" => facts.service.connection_marks.has_unmarked_host = true,
        "boot-check" => facts.service.boot_check = Some(value.to_owned()),
        "kept-down" => facts.service.is_kept_down = true,
        "stays-frozen" => facts.service.stays_frozen = true,
        "start-block" => facts.service.start_blocks.extend(StartBlock::from_word(value)),
        _ => read_part_of_service(facts, key, value),
    }
}

/// Hands a key to the type that its prefix names.
fn read_part_of_service(facts: &mut HostFacts, key: &str, value: &str) {
    if key.starts_with("runtime-") {
        facts.runtime.read_fact(key, value);
    } else if key.starts_with("usage-") {
        facts.limits.read_fact(key, value);
    } else if key.starts_with("drop-in") {
        facts.service.drop_ins.read(key, value);
    } else if let Some(key) = key.strip_prefix("started-") {
        facts.service.started.get_or_insert_default().read(key, value);
    } else if let Some(key) = key.strip_prefix("pod-") {
        facts.service.pod.get_or_insert_default().read_fact(key, value);
    } else if let Some(key) = key.strip_prefix("next-start-") {
        facts.service.next_start.get_or_insert_default().read(key, value);
    }
}

/// The lines about the unit and its process, which only make sense together.
#[derive(Default)]
pub(super) struct UnitLines<'a> {
    properties: BTreeMap<&'a str, &'a str>,
    process: Process,
}

impl<'a> UnitLines<'a> {
    pub fn read(&mut self, key: &str, value: &'a str) {
        match key {
            "unit" => self.properties.extend(value.split_once('=')),
            "generation" => self.process.generation = Some(value.to_owned()),
            "variable" => _ = self.process.variables.insert(value.to_owned()),
            _ => {}
        }
    }

    /// Call this last, since it reads `start_blocks` and `stays_frozen` of `facts`.
    pub fn add_to(mut self, facts: &mut HostFacts) {
        if !facts.service.start_blocks.is_empty() {
            // A start that another unit has queued is about to fail.
            self.properties.remove("Job");
        }
        if facts.service.stays_frozen {
            // systemd shows the restart that it has given up as pending.
            self.properties.insert("ActiveState", "failed");
        }
        facts.unit = UnitState::parse(&self.properties);
        facts.limits.read_unit_properties(&self.properties);
        if facts.unit.runs() {
            facts.process = Some(self.process);
        }
    }
}
