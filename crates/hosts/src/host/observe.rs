//! The script that observes a host.

use super::connection::Connection;
use super::error::HostError;
use super::framing::random_text;
use super::run::Script;
use super::script::OBSERVATION;
use super::scripts::{ObservePodScript, ObserveScript};
use common::error::Explain as _;
use model::host::facts::{Limits, System};
use model::host::{
    HostFacts, HostLayout, LAYOUT, LAYOUT1_MARK, MARK, OLD_DATA, RESTORE_DATA, SPEC_RECORD, TRASH_DIR, USER, UnitState,
    installer,
};
use model::inventory::Paths;
use std::net::IpAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The number by which `ip` knows the routes and rules of the task `former_addresses`: as their protocol, table and priority.
pub const FORMER_ROUTES: u8 = 238;

/// How a host is observed.
pub struct Observer<'a> {
    pub layout: HostLayout,
    /// The ports of interest.
    pub ports: Vec<u16>,
    /// The addresses of members, to find out from which of its own addresses the host would connect to them.
    pub addresses: Vec<IpAddr>,
    /// Facts since which only the member was changed. The machine's type, its clock and the checks of a new host are taken from them.
    pub earlier: Option<&'a HostFacts>,
}

impl Observer<'_> {
    /// Observes the host, in one round trip.
    ///
    /// # Errors
    /// The host cannot be reached, or its answer is invalid.
    pub async fn observe(&self, connection: &Connection) -> Result<HostFacts, HostError> {
        let answer = connection.run(Script::read_only("observe the host", &self.script(USER, Duration::ZERO))).await?;
        self.facts(connection, &answer)
    }

    /// Runs a script, and observes the host in the same round trip. Returns the script's output, and the facts unless their
    /// observation failed. The next one then tells why.
    ///
    /// The observation lasts at least `watch_for`, and fails if the member's process ends in that time.
    ///
    /// # Errors
    /// The script failed or did not start, or the connection broke.
    pub async fn after(
        &self,
        connection: &Connection,
        script: Script<'_>,
        watch_for: Duration,
    ) -> Result<(Vec<u8>, Option<HostFacts>), HostError> {
        let (output, answer) = connection.run_and(script, &self.script(USER, watch_for)).await?;
        Ok((output, answer.and_then(|answer| self.facts(connection, &answer).ok())))
    }

    fn facts(&self, connection: &Connection, answer: &[u8]) -> Result<HostFacts, HostError> {
        let received = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0.0, |since| since.as_secs_f64());
        let (mut facts, config) = (HostFacts::since(self.earlier, answer), &self.layout.paths.config);
        LAYOUT
            .check(format_args!("{config}/layout"), facts.config.layout)
            .and_then(|()| {
                SPEC_RECORD.check(self.layout.spec_record(), facts.config.specs.as_ref().map(|specs| specs.format))
            })
            .map_err(|newer| HostError::Newer { host: connection.host().to_owned(), newer: newer.into() })?;
        if let Some(unread) = &facts.restores.unread {
            let host = connection.host().to_owned();
            return Err(match unread.check_format(config) {
                Err(newer) => HostError::Newer { host, newer: newer.into() },
                Ok(()) => HostError::DamagedRestore { host, folder: format!("{config}/{}", unread.folder) },
            });
        }
        facts.system.clock = facts.system.clock.or_else(|| Some(received + self.earlier?.system.clock_skew?));
        facts.system.clock_skew = facts.system.clock.map(|clock| clock - received);
        facts.system.is_controller = is_this_machine(&facts.system);
        facts.login.own_name_unknown = connection.own_name_unknown();
        if facts.login.input_logged {
            connection.set_input_logged();
        }
        facts.login.distrust = connection.check_trust().err().map(|error| (common::error::line(&error), error.hint()));
        Ok(facts)
    }

    fn script(&self, account: &str, watch_for: Duration) -> String {
        let Self { layout, ports, addresses, earlier } = self;
        let yes = |is: bool| if is { "yes" } else { "" };
        let filter: Vec<String> = ports.iter().map(|port| format!("sport = :{port}")).collect();
        let Paths { install, config, data, bin, .. } = &layout.paths;
        let ports: Vec<String> = ports.iter().map(|port| format!("{port:04X}")).collect();
        let routes: Vec<String> = addresses.iter().map(|address| format!("route get {address}")).collect();
        let sources = layout.certificate_sources.iter().map(|(name, path)| format!("{name}:{path} "));
        // systemd creates the folders of `logs`.
        let files =
            layout.setting_files.iter().filter(|file| file.path.starts_with('/') && !layout.logs.contains(&file.path));
        let files = files.map(|file| format!("{}{}\n", if file.is_written { 'w' } else { 'r' }, file.path));
        let script = ObserveScript {
            delimiter: &random_text(),
            watch_seconds: &if watch_for.is_zero() { String::new() } else { watch_for.as_secs_f32().to_string() },
            again: &yes(earlier.is_some()),
            checked: &yes(earlier.is_some_and(|earlier| earlier.system.systemd.is_some())),
            adopted: &yes(layout.is_adopted),
            is_pod: &yes(layout.is_of_kubeadm),
            sources: &sources.collect::<String>(),
            logs: &layout.logs.join(" "),
            setting_files: &files.collect::<String>(),
            mark: &MARK,
            layout1_mark: &LAYOUT1_MARK,
            unit: &layout.unit,
            unit_file: &layout.unit_file(),
            account: &account,
            installers: &installer::programs(),
            install: &install,
            config: &config,
            data: &data,
            wal: &layout.wal,
            bin: &bin,
            trash: &TRASH_DIR,
            old_data: &OLD_DATA,
            restore_data: &RESTORE_DATA,
            backup_job: &layout.backup_folder(),
            backup_unit: &layout.backup_unit(),
            maintenance_unit: &layout.maintenance_unit(),
            marks_unit: &layout.marks_unit(),
            firewall: &layout.firewall_record(),
            spec_file: &layout.spec_record(),
            connection_mark: &layout.connection_mark(),
            ports: &ports.join(" "),
            port_filter: &filter.join(" or "),
            routes: &routes.join("\n"),
            former_routes: &FORMER_ROUTES,
            properties: &format!("{},{}", UnitState::PROPERTIES, Limits::PROPERTIES),
        };
        if layout.is_of_kubeadm {
            return ObservePodScript.section().between(&script.assignments(), &OBSERVATION);
        }
        script.assignments() + &OBSERVATION
    }
}

/// Clones share the machine's ID, and containers may share that of the boot.
fn is_this_machine(system: &System) -> bool {
    // A machine without these files, such as a Mac, is none of the hosts.
    let has = |path: &str, id: &str| !id.is_empty() && std::fs::read_to_string(path).is_ok_and(|own| own.trim() == id);
    has("/proc/sys/kernel/random/boot_id", &system.boot_id) && has("/etc/machine-id", &system.machine_id)
}

#[cfg(test)]
mod control_group_tests;
#[cfg(test)]
mod drop_in_tests;
#[cfg(test)]
mod key_tests;
#[cfg(test)]
mod layout1_tests;
#[cfg(test)]
mod odd_names_tests;
#[cfg(test)]
mod spawning_tests;
#[cfg(test)]
mod started_since_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod watch_tests;
