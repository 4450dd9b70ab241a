//! What the inventory says about backups.

use super::rules;
use bech32::Bech32;
use bech32::primitives::decode::CheckedHrpstring;
use common::storage::{BucketSettings, Login, SecretSource};
use common::words::{ValueProblem, quoted};
use std::fmt;
use std::path::PathBuf;

#[derive(Debug, Clone, PartialEq)]
pub struct BackupSettings {
    /// When the members take backups, as in systemd.time(7). `None` if they take none.
    pub schedule: Option<String>,
    /// Whether the inventory names no schedule. The members' job then writes only to their own folders, and gets no credentials.
    pub is_default_job: bool,
    /// Where the members keep the backups that they take.
    pub member_folder: String,
    /// Where their job writes its metrics for node_exporter.
    pub metrics_folder: Option<String>,
    /// The certificate and the key with which they take them, instead of their own.
    pub client: Option<(PathBuf, PathBuf)>,
    /// `None` keeps all backups at the targets.
    pub keep: Option<Retention>,
    pub compress: bool,
    /// The public keys for which backups are encrypted. Empty: no encryption.
    pub recipients: Vec<String>,
    /// The private key that decrypts them.
    pub identity: Option<SecretSource>,
    pub targets: Vec<BackupTarget>,
    /// Whether the members keep a longer log, and note when they apply its entries.
    pub rewind: bool,
    /// Whether the user accepts that backups lack the keys of etcd's v2 store.
    pub may_lack_v2_keys: bool,
}

/// The schedule for an inventory that names none.
pub const DEFAULT_SCHEDULE: &str = "hourly";
/// The schedule that turns the members' backups off.
pub const NO_SCHEDULE: &str = "never";

/// What the members keep with a schedule of the user's, and without `keep`.
const DEFAULT_ON_MEMBERS: Retention = Retention { last: 7, hourly: 5, daily: 5, weekly: 0, monthly: 0 };

impl BackupSettings {
    /// Whether the user has written a schedule. Only then does the members' job use the targets and the user's credentials.
    #[must_use]
    pub fn has_own_schedule(&self) -> bool {
        self.schedule.is_some() && !self.is_default_job
    }

    /// The certificate and the key of `backup.client`, if the members' job gets them.
    #[must_use]
    pub fn client_of_job(&self) -> Option<&(PathBuf, PathBuf)> {
        if self.has_own_schedule() { self.client.as_ref() } else { None }
    }

    /// The targets to which the members' job may copy its backups.
    #[must_use]
    pub fn targets_of_job(&self) -> &[BackupTarget] {
        if self.has_own_schedule() { &self.targets } else { &[] }
    }

    /// Which backups stay in each member's folder.
    #[must_use]
    pub fn keep_on_members(&self) -> Retention {
        match self.keep {
            Some(keep) => keep,
            None if self.is_default_job => Retention { last: 1, ..DEFAULT_ON_MEMBERS },
            None => DEFAULT_ON_MEMBERS,
        }
    }

    /// Whether a member deletes its oldest backups if the next one does not fit. The user's own `keep` counts more than the next
    /// backup, unless targets have copies.
    #[must_use]
    pub fn may_delete_for_room(&self) -> bool {
        let has_remote_target = self.targets.iter().any(|target| target.member_credentials.is_some());
        self.is_default_job || has_remote_target || self.keep_on_members() == DEFAULT_ON_MEMBERS
    }
}

/// Which backups to keep: the `last` ones, and the newest one of so many hours, days, weeks and months that have a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    pub last: u32,
    pub hourly: u32,
    pub daily: u32,
    pub weekly: u32,
    pub monthly: u32,
}

impl Default for Retention {
    fn default() -> Self {
        Self { last: 7, hourly: 0, daily: 0, weekly: 0, monthly: 0 }
    }
}

/// A place for backups, and how the members reach it.
#[derive(Debug, Clone, PartialEq)]
pub struct BackupTarget {
    pub place: Place,
    /// Credentials for S3, or a private key for SSH.
    pub member_credentials: Option<Login>,
    /// The public key of an SSH target: its type and its Base64.
    pub public_key: Option<String>,
}

/// A folder with backups.
#[derive(Debug, Clone, PartialEq)]
pub enum Place {
    /// On the controller.
    Folder(PathBuf),
    /// On a host of the inventory.
    Member {
        host: String,
        folder: String,
    },
    Ssh {
        target: Box<common::ssh_target::Target>,
        folder: String,
    },
    S3(BucketSettings),
}

impl Place {
    /// A folder that a host has named. `None` if the inventory would not accept its path.
    #[must_use]
    pub fn on_member(host: &str, folder: &str) -> Option<Self> {
        rules::remote_path(folder).ok()?;
        Some(Self::Member { host: host.to_owned(), folder: folder.to_owned() })
    }

    /// Refuses the URL of a place or of a backup that has a password, and does not repeat that URL.
    ///
    /// # Errors
    /// The URL has a login with a colon.
    pub fn refuse_password(text: &str) -> Result<(), ValueProblem> {
        let Some((_scheme, rest)) = text.split_once("://") else { return Ok(()) };
        let Some((login, _)) = rest.split_once('@') else { return Ok(()) };
        let before_first_slash = login.split('/').next().unwrap_or_default();
        if !before_first_slash.contains(':') {
            return Ok(());
        }
        Err(ValueProblem::new("the URL of a backup target cannot have a password")
            .help("an SSH target takes a key in `ssh.identity`, and a bucket takes its keys in `credentials`"))
    }

    /// Parses `s3://bucket/prefix`, `ssh://user@host:port/folder`, or the path of a folder.
    ///
    /// # Errors
    /// The text is another URL, or a part of it is invalid.
    pub fn parse(text: &str) -> Result<Self, ValueProblem> {
        // `host:/folder`, as for scp, must not become a local folder.
        if !text.split('/').next().is_some_and(|first| first.contains(':')) {
            return Ok(Self::Folder(text.into()));
        }
        Self::refuse_password(text)?;
        let (scheme, rest) = text.split_once("://").unwrap_or_default();
        let rest = rest.trim_end_matches('/');
        let (first, folder) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        match (scheme, common::ssh_target::JumpHost::parse(first)) {
            ("s3", _) if !first.is_empty() => {
                rules::name("bucket", first)?;
                rules::remote_path(&format!("/{rest}"))?;
                let prefix = folder.strip_prefix('/').map(|folder| format!("{folder}/")).unwrap_or_default();
                Ok(Self::S3(BucketSettings { name: first.to_owned(), prefix, ..BucketSettings::default() }))
            }
            ("ssh", Some(common::ssh_target::JumpHost { user, host, port })) if !folder.is_empty() => {
                rules::address(&host)?;
                user.as_deref().map_or(Ok(()), rules::user)?;
                rules::remote_path(folder)?;
                let target = Box::new(common::ssh_target::Target {
                    user,
                    port,
                    ..common::ssh_target::Target::new(&host, &host)
                });
                Ok(Self::Ssh { target, folder: folder.to_owned() })
            }
            _ => Err(ValueProblem::new(format!("{} is no place for backups", quoted(text)))
                .help("write a folder, `s3://BUCKET/PREFIX` or `ssh://USER@HOST/FOLDER`")),
        }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Folder(path) => write!(f, "{}", path.components().as_path().display()),
            Self::Member { host, folder } => write!(f, "{host}:{folder}"),
            Self::Ssh { target, folder } => {
                let user = target.user.as_ref().map(|user| format!("{user}@")).unwrap_or_default();
                let port = target.port.map(|port| format!(":{port}")).unwrap_or_default();
                write!(f, "ssh://{user}{}{port}{folder}", etcd::api::url_host(&target.address))
            }
            Self::S3(bucket) => f.write_str(format!("s3://{}/{}", bucket.name, bucket.prefix).trim_end_matches('/')),
        }
    }
}

/// Whether the text is a public key of age: an X25519 key in Bech32 encoding, with the prefix `age`.
///
/// Post-quantum keys do not count, because the `age` of most distributions cannot use them.
#[must_use]
pub fn is_recipient(text: &str) -> bool {
    const X25519_KEY_BYTES: usize = 32;
    let Ok(encoded_key) = CheckedHrpstring::new::<Bech32>(text) else {
        return false;
    };
    let has_age_prefix = encoded_key.hrp().as_str() == "age";
    let is_padded_with_zeros = encoded_key.validate_segwit_padding().is_ok();
    has_age_prefix && is_padded_with_zeros && encoded_key.byte_iter().count() == X25519_KEY_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_are_printed_as_they_are_written() {
        for text in ["backups", "/mnt/a", "s3://b", "s3://b/etcd/prod", "ssh://h/srv", "ssh://u@[fd00::1]:2222/srv/a"] {
            assert_eq!(Place::parse(&format!("{text}/")).unwrap().to_string(), text);
        }
        for text in ["s3://", "s3://b/a b", "ssh://h", "ssh://-oProxyCommand=x/a", "ssh://h/$(x)", "gs://b", "u@h:/srv"]
        {
            assert!(Place::parse(text).is_err(), "{text}");
        }
    }
}
