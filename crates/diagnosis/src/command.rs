//! The commands that advice can name, if they change the cluster.

use model::host::OtherHost;
use model::inventory::Inventory;
use semver::Version;

/// A request without its inventory. Hosts are given by their names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// On these hosts or, without any, on all.
    Deploy(Vec<String>),
    /// A deploy after the user has written this quota, in bytes, into the inventory.
    DeployWithQuota(u64),
    Prune,
    TakeOver,
    Upgrade(Version),
    /// Takes over members that are too old to be changed one at a time.
    UpgradeAtOnce(Version),
    Downgrade(Version),
    /// The members on these hosts or, without any, all.
    Start(Vec<String>),
    Stop(Vec<String>),
    Restart(Vec<String>),
    RebootAll,
    Destroy,
    /// Deletes the data that restores have put aside.
    DiscardOld,
    /// Extends the CA, with all members at once.
    RenewCa,
    /// Begins a rotation in the place of another one.
    Supersede,
    Repair,
    Maintain,
    Rollback,
    /// Undoes the last deploy that has changed a member, although a later one has failed.
    RollbackLastApplied,
    /// The host as `NAME=ADDRESS`.
    Remove(String),
    /// Removes a member although it may have writes that the others lack.
    RemoveDiscarding(String),
    Replace(String),
    /// Moves this host's member to a new host, whose name and address the user fills in.
    ReplaceWithNew(String),
    /// Replaces a member although it may have writes that the others lack.
    ReplaceDiscarding(String),
    /// Without the hosts that are gone.
    Restore(Source, Vec<String>),
    /// Goes on with the rotation of the CA that is at this stage.
    Rotate(pki::Stage),
    /// Begins a rotation with all members at once, perhaps in the place of another one.
    NewCa {
        supersedes: bool,
    },
    /// This command, and the takeover of the members that others have set up.
    TakingOver(Box<Command>),
}

/// The data that a restore puts in place.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// The newest backup, even if it was restored before.
    Latest,
    /// The backup with this name.
    Backup(String),
    /// The backup with this name, even if it was restored before, or another restore is unfinished.
    BackupAgain(String),
    /// A backup whose name the user fills in. With `again`, it takes the place of an unfinished restore.
    File { again: bool },
    /// That of the interrupted restore.
    Interrupted,
    /// That from before the last restore.
    Before,
    /// That of the best survivor, or of this one.
    Survivor(Option<String>),
}

impl Command {
    pub const DEPLOY: Self = Self::Deploy(Vec::new());
    pub const START: Self = Self::Start(Vec::new());
    pub const STOP: Self = Self::Stop(Vec::new());
    pub const RESTORE_FILE: Self = Self::Restore(Source::File { again: false }, Vec::new());
    pub const RESTORE_FILE_AGAIN: Self = Self::Restore(Source::File { again: true }, Vec::new());
    pub const UNDO: Self = Self::Restore(Source::Before, Vec::new());

    #[must_use]
    pub fn restore_latest() -> Self {
        Self::Restore(Source::Backup("latest".to_owned()), Vec::new())
    }

    #[must_use]
    pub fn remove(host: &OtherHost) -> Self {
        Self::Remove(host.to_string())
    }

    /// The same with `--take-over`, if the subcommand has that flag.
    #[must_use]
    pub fn taking_over(&self) -> Option<Self> {
        match self {
            Self::Deploy(limit) if limit.is_empty() => Some(Self::TakeOver),
            Self::TakeOver
            | Self::Maintain
            | Self::Rollback
            | Self::RollbackLastApplied
            | Self::TakingOver(_)
            | Self::UpgradeAtOnce(_)
            | Self::Start(_)
            | Self::Stop(_)
            | Self::Restart(_)
            | Self::RebootAll
            | Self::Destroy
            | Self::DiscardOld => None,
            other => Some(Self::TakingOver(other.clone().into())),
        }
    }

    /// Whether this is `repair`, with or without a takeover.
    #[must_use]
    pub fn is_repair(&self) -> bool {
        match self {
            Self::TakingOver(command) => command.is_repair(),
            command => *command == Self::Repair,
        }
    }

    /// Whether the user has to complete the command line.
    #[must_use]
    pub fn has_placeholder(&self) -> bool {
        match self {
            Self::TakingOver(command) => command.has_placeholder(),
            command => matches!(command, Self::ReplaceWithNew(_) | Self::Restore(Source::File { .. }, _)),
        }
    }

    /// The subcommand, and its arguments for a shell.
    #[must_use]
    pub fn words(&self) -> (&'static str, String) {
        let list = |flag: &str, hosts: &[String]| match hosts {
            [] => String::new(),
            _ => format!(" {flag} {}", hosts.join(",")),
        };
        let (name, arguments) = match self {
            Self::Deploy(limit) => ("deploy", list("--limit", limit)),
            Self::DeployWithQuota(_) => ("deploy", String::new()),
            Self::Prune => ("deploy", "--prune".to_owned()),
            Self::TakeOver => ("deploy", "--take-over".to_owned()),
            Self::Upgrade(version) => ("upgrade", version.to_string()),
            Self::UpgradeAtOnce(version) => ("upgrade", format!("{version} --allow-outage")),
            Self::Downgrade(version) => ("upgrade", format!("{version} --allow-downgrade")),
            Self::Start(limit) => ("start", list("--limit", limit)),
            Self::Stop(limit) => ("stop", list("--limit", limit)),
            Self::Restart(limit) => ("restart", list("--limit", limit)),
            Self::RebootAll => ("reboot", "--all".to_owned()),
            Self::Destroy => ("destroy", String::new()),
            Self::DiscardOld => ("restore", "--discard-old".to_owned()),
            Self::RenewCa => ("certs renew", "--ca --allow-outage".to_owned()),
            Self::Supersede => ("certs rotate-ca", "--supersede".to_owned()),
            Self::TakingOver(command) => {
                let (name, arguments) = command.words();
                (name, arguments + " --take-over")
            }
            Self::Repair => ("repair", String::new()),
            Self::Maintain => ("maintain", String::new()),
            Self::Rollback => ("rollback", String::new()),
            Self::RollbackLastApplied => ("rollback", "--last-applied".to_owned()),
            Self::Remove(host) => ("remove", host.clone()),
            Self::RemoveDiscarding(host) => ("remove", format!("{host} --discard-writes")),
            Self::Replace(host) => ("replace", host.clone()),
            Self::ReplaceWithNew(host) => ("replace", format!("{host} --with NAME=ADDRESS")),
            Self::ReplaceDiscarding(host) => ("replace", format!("{host} --discard-writes")),
            Self::Restore(source, without) => {
                let (name, arguments) = match source {
                    Source::Latest => ("restore", "latest --again".to_owned()),
                    Source::Backup(name) => ("restore", common::shell::quote(name)),
                    Source::BackupAgain(name) => ("restore", format!("{} --again", common::shell::quote(name))),
                    Source::File { again: false } => ("restore", "FILE".to_owned()),
                    Source::File { again: true } => ("restore", "FILE --again".to_owned()),
                    Source::Interrupted => ("restore", "--continue".to_owned()),
                    Source::Before => ("restore", "--undo".to_owned()),
                    Source::Survivor(from) => ("recover", list("--from", from.as_slice())),
                };
                (name, arguments + &list("--without", without))
            }
            Self::Rotate(pki::Stage::Trust) => ("certs rotate-ca", String::new()),
            Self::Rotate(pki::Stage::Abort) => ("certs rotate-ca", "--abort".to_owned()),
            Self::Rotate(_) => ("certs rotate-ca", "--finish".to_owned()),
            Self::NewCa { supersedes: false } => ("certs rotate-ca", "--allow-outage".to_owned()),
            Self::NewCa { supersedes: true } => ("certs rotate-ca", "--allow-outage --supersede".to_owned()),
        };
        (name, arguments.trim_start().to_owned())
    }

    /// `file` is the inventory's path, quoted for a shell.
    #[must_use]
    pub fn line(&self, file: &str) -> String {
        let (name, arguments) = self.words();
        command_line(file, name, &arguments)
    }
}

/// Without the program and the inventory: `start --limit node02`.
impl std::fmt::Display for Command {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (name, arguments) = self.words();
        f.write_str(format!("{name} {arguments}").trim_end())
    }
}

/// The command `etcd-ha NAME -i FILE ARGUMENTS`. The name may have several words.
#[must_use]
pub fn command_line(file: &str, name: &str, arguments: &str) -> String {
    format!("etcd-ha {name} -i {file} {arguments}").trim_end().to_owned()
}

/// The command that completes the inventory of an adopted cluster. It reaches the hosts as that says.
#[must_use]
pub fn adopt_again(inventory: &Inventory, flags: &str) -> String {
    let address = inventory.hosts.first().map_or("", |host| &host.address);
    format!("etcd-ha adopt {address} --cluster {} --file {} {flags}", inventory.cluster, inventory.shell_path())
        .trim_end()
        .to_owned()
}
