//! How a member is started, as `state.sh` prints it.

use etcd::options::{self, Options};
use model::host::{HostFacts, Started};
use semver::Version;
use std::collections::BTreeMap;

/// The unit's limits. Their values may be shown.
pub(super) const LIMITS: &str = "LimitASSoft LimitCPUSoft LimitDATASoft LimitFSIZESoft LimitLOCKSSoft LimitMEMLOCKSoft \
    LimitNOFILESoft LimitNPROCSoft LimitSTACKSoft MemoryHigh MemoryLimit MemoryMax TasksMax CPUQuotaPerSecUSec AllowedCPUs \
    IOReadBandwidthMax IOWriteBandwidthMax IOReadIOPSMax IOWriteIOPSMax TimeoutStartUSec RuntimeMaxUSec WatchdogUSec";
/// The unit's other settings that can keep etcd from working. Only their names may be shown.
pub(super) const SETTINGS: &str = "Type NotifyAccess Restart User Group SupplementaryGroups DynamicUser Slice WorkingDirectory \
    RootDirectory PrivateNetwork PrivateUsers NetworkNamespacePath IPAddressAllow IPAddressDeny SocketBindDeny \
    RestrictAddressFamilies RestrictNetworkInterfaces SystemCallFilter ProtectSystem ProtectHome ReadOnlyPaths ReadWritePaths \
    InaccessiblePaths NoExecPaths TemporaryFileSystem BindPaths BindReadOnlyPaths UnsetEnvironment";
const STATE: &str = "FragmentPath DropInPaths EnvironmentFiles ActiveEnterTimestampMonotonic ConditionResult \
    ConditionTimestampMonotonic AssertResult AssertTimestampMonotonic";

/// Two times that are so close are those of one start.
const SAME_START_SECONDS: f64 = 0.5;

/// A member's unit, options and program. Times are in seconds since the epoch, by the host's clock.
#[derive(Debug, Clone, Default)]
pub struct StartState {
    /// systemd's properties of the unit. One that is a list may have several values.
    properties: BTreeMap<String, Vec<String>>,
    /// The programs that the unit runs, each after its setting, such as `ExecStartPre`.
    pub(super) commands: Vec<(String, String)>,
    /// How the process was started, or else how the unit would start one. `None` if the unit starts no etcd.
    pub(super) started: Option<Started>,
    pub(super) now: f64,
    uptime: f64,
    pub(super) last_ready: Option<f64>,
    pub(super) booted: Option<f64>,
    /// When the boot had mounted the local disks.
    pub(super) mounted_all: Option<f64>,
}

impl StartState {
    /// The properties to ask systemd for.
    #[must_use]
    pub fn list_properties() -> String {
        [STATE, LIMITS, SETTINGS].join(" ").split_whitespace().collect::<Vec<_>>().join(",")
    }

    /// Parses the answer of a host. The host is not trusted: invalid parts are left out.
    #[must_use]
    pub fn parse(answer: &str, facts: &HostFacts) -> Self {
        let mut state = Self::default();
        let mut booted = "";
        let mut mounted_all = "";
        for (key, value) in answer.lines().filter_map(|line| line.split_once(' ')) {
            match key {
                "booted" => booted = value,
                "mounted-all" => mounted_all = value,
                _ => state.read_fact(key, value),
            }
        }
        state.booted = state.convert_monotonic_time(booted);
        state.mounted_all = state.convert_monotonic_time(mounted_all);
        if state.property("Type") == "notify"
            && let Some(became_active) = state.convert_monotonic_time(state.property("ActiveEnterTimestampMonotonic"))
        {
            // The journal's time is more exact. But the journal may be gone, and it has a start even if the process exits with 0 at once.
            let logged = state.last_ready.filter(|logged| (logged - became_active).abs() < SAME_START_SECONDS);
            state.last_ready = logged.or(Some(became_active));
        }
        if state.started.is_none()
            && let Some(pod) = &facts.service.pod
        {
            state.started =
                Some(Started { arguments: pod.flags.clone(), version: pod.version.clone(), ..Started::default() });
        }
        state
    }

    fn read_fact(&mut self, key: &str, value: &str) {
        if let Some(key) = key.strip_prefix("started-") {
            self.started.get_or_insert_default().read(key, value);
            return;
        }
        let separator = if key == "unit" { '=' } else { ' ' };
        match (key, value.split_once(separator)) {
            ("unit", Some((name, value))) => self.properties.entry(name.to_owned()).or_default().push(value.to_owned()),
            ("command", Some((setting, program))) => self.commands.push((setting.to_owned(), program.to_owned())),
            ("clock", Some((now, uptime))) => {
                self.now = parse_time(now).unwrap_or_default();
                self.uptime = parse_time(uptime).unwrap_or_default();
            }
            ("last-ready", _) => self.last_ready = parse_time(value),
            _ => {}
        }
    }

    /// Converts microseconds since the boot, in which systemd gives times. `None` for 0, which means never.
    pub(super) fn convert_monotonic_time(&self, microseconds: &str) -> Option<f64> {
        let seconds_since_boot = parse_time(microseconds)? / 1e6;
        Some(self.now - self.uptime + seconds_since_boot)
    }

    /// The first value of a property. Empty if this version of systemd lacks the property.
    pub(super) fn property(&self, name: &str) -> &str {
        self.list_values(name).first().map_or("", String::as_str)
    }

    pub(super) fn list_values(&self, property: &str) -> &[String] {
        self.properties.get(property).map_or(&[], Vec::as_slice)
    }

    /// etcd's options. `None` if they are unknown, as with a configuration file that cannot be read.
    pub(super) fn read_options(&self) -> Option<Options> {
        let started = self.started.as_ref()?;
        let parsed = options::started(&started.arguments, &started.variables, started.file.as_deref());
        // The obstacles name a missing configuration file, and etcd's own message an invalid one.
        Some(parsed.ok()?.options)
    }

    pub(super) fn version(&self) -> Option<&Version> {
        self.started.as_ref()?.version.as_ref()
    }

    /// The unit's user, if a test with that account alone shows what the unit may access. `None` for root, who may access all.
    #[must_use]
    pub fn find_testable_user(&self) -> Option<&str> {
        let user = self.property("User");
        let group = self.property("Group");
        let has_other_groups = !(group.is_empty() || group == user) || !self.property("SupplementaryGroups").is_empty();
        if ["", "root", "0"].contains(&user) || has_other_groups { None } else { Some(user) }
    }
}

/// Parses a positive number. Tools print 0 or `?` for a time that they do not know.
pub(super) fn parse_time(text: &str) -> Option<f64> {
    let time: f64 = text.parse().ok()?;
    if time.is_finite() && time > 0.0 { Some(time) } else { None }
}
