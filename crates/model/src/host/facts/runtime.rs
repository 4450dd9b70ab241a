//! What the kernel says about the member's running process.

/// The state of the member's process. It has the default values if there is no process.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Runtime {
    /// The process ID of etcd itself. The main process of an adopted unit may be a script.
    pub pid: u32,
    pub suspension: Option<Suspension>,
    /// The process ID of a debugger that has stopped all its threads.
    pub tracer: Option<u32>,
    /// Whether it is writing a new copy of its database.
    pub is_defragmenting: bool,
    /// Whether one of its threads was in uninterruptible sleep. A healthy member is, too, during each sync.
    pub waits_for_disk: bool,
    /// Whether its database or a file of its write-ahead log was deleted, and only exists until the process ends.
    pub holds_deleted_files: bool,
    /// Whether it has deleted data files open, while another database has taken their place on the disk.
    pub holds_replaced_files: bool,
    /// Whether another unit file has started it, and it does not have the member's database open.
    pub is_stranger: bool,
}

/// Why the kernel does not run a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Suspension {
    /// A signal such as SIGSTOP has stopped it.
    Signal,
    /// Its control group is frozen, as by `systemctl freeze`.
    Freezer,
}

impl Runtime {
    /// Whether the kernel runs none of the process's threads, so that no call to it can be answered.
    #[must_use]
    pub fn is_halted(&self) -> bool {
        self.suspension.is_some() || self.tracer.is_some()
    }

    /// Stores one fact that the host has printed. Ignores unknown keys and invalid numbers.
    pub(super) fn read_fact(&mut self, key: &str, value: &str) {
        match key {
            "runtime-pid" => self.pid = value.parse().unwrap_or_default(),
            "runtime-stopped" => self.suspension = Some(Suspension::Signal),
            "runtime-frozen" => self.suspension = Some(Suspension::Freezer),
            "runtime-tracer" => self.tracer = value.parse().ok(),
            "runtime-defragments" => self.is_defragmenting = true,
            "runtime-waits-for-disk" => self.waits_for_disk = true,
            "runtime-deleted-files" => self.holds_deleted_files = true,
            "runtime-stranger" => self.is_stranger = true,
            "runtime-replaced-files" => self.holds_replaced_files = true,
            _ => {}
        }
    }
}
