//! The facts about the machine, its programs and its other services.

use crate::host::{HostFacts, OtherEtcd, Package, SpecRecord, decode, units_in};

pub(super) fn read_machine(facts: &mut HostFacts, key: &str, value: &str) {
    match key {
        "uname" => {
            if let Some((kernel, machine)) = value.split_once(' ') {
                (facts.system.kernel, facts.system.machine) = (kernel.to_owned(), machine.to_owned());
            }
        }
        "machine-id" => facts.system.machine_id = value.to_owned(),
        "boot-id" => facts.system.boot_id = value.to_owned(),
        "clock" => facts.system.clock = value.parse().ok(),
        "uid" => facts.login.uid = value.parse().ok(),
        "input-logged" => facts.login.input_logged = true,
        "account" => facts.system.has_etcd_user = true,
        "booted" => facts.system.booted_by_systemd = true,
        "systemd" => facts.system.systemd = value.split_ascii_whitespace().nth(1).and_then(|v| v.parse().ok()),
        "hides-nothing" => facts.system.hides_nothing = true,
        _ => {}
    }
}

pub(super) fn read_programs(facts: &mut HostFacts, key: &str, value: &str) {
    match key {
        "missing" => facts.programs.missing_required.push(value.to_owned()),
        "lacks" => facts.programs.missing_optional.extend(["ss", "ip"].into_iter().find(|program| *program == value)),
        "has-kubeadm" => facts.programs.has_kubeadm = true,
        "installer" => facts.programs.installer = Some(value.to_owned()),
        "package" => {
            facts.programs.packages.extend(value.split_once(' ').and_then(|(by, name)| Package::new(by, name)))
        }
        "selinux" => facts.selinux.lacks_semanage = value != "semanage",
        "label" => facts.selinux.labels.extend(selinux_type(value)),
        "default-label" => facts.selinux.default_labels.extend(selinux_type(value)),
        _ => {}
    }
}

pub(super) fn read_neighbours(facts: &mut HostFacts, key: &str, value: &str) {
    match key {
        "neighbour" => {
            let neighbour = value.split_once(' ').map(|(unit, state)| (unit.to_owned(), state == "runs"));
            facts.neighbours.units.extend(neighbour);
        }
        "running-service" => facts.neighbours.running_services.extend(units_in(value)),
        "other-etcd" => {
            let parts: Vec<&str> = value.splitn(4, '|').collect();
            if let [process, uses, main, group] = parts[..]
                && let Ok(process) = process.parse()
                && facts.neighbours.process.as_ref().is_none_or(|other| !other.uses_data)
            {
                facts.neighbours.process = Some(OtherEtcd {
                    process,
                    uses_data: !uses.is_empty(),
                    is_main_process: !main.is_empty(),
                    group: group.into(),
                });
            }
        }
        "never-started" => facts.neighbours.never_started = Some(value.to_owned()),
        "other-specs" => facts.neighbours.specs.push(SpecRecord::read(&decode(value))),
        _ => {}
    }
}

/// The path and the type in `CONTEXT PATH`.
fn selinux_type(value: &str) -> Option<(String, String)> {
    let (context, path) = value.split_once(' ')?;
    Some((path.to_owned(), context.split(':').nth(2)?.to_owned()))
}
