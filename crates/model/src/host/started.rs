//! What a host tells about a member, and about certificates, that etcd-ha does not manage.

use semver::Version;

/// How a process of etcd was started, or how its unit would start one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Started {
    /// 0 if the unit was read.
    pub pid: u32,
    /// The numbers of its user and its group.
    pub owner: (u32, u32),
    /// The arguments after the program's name.
    pub arguments: Vec<String>,
    /// Its variables for etcd and for Go, as `NAME=value`.
    pub variables: Vec<String>,
    /// The text of its configuration file.
    pub file: Option<String>,
    /// The path of an etcdctl that belongs to it.
    pub etcdctl: Option<String>,
    /// Whether the configuration file was changed after the start.
    pub file_is_newer: bool,
    /// The path of its program, if that is on the host itself.
    pub program: Option<String>,
    /// The version of that program.
    pub version: Option<Version>,
    /// The working folder of the process or the unit.
    pub folder: String,
    /// The data folders that the unit's files name, and that do not lead to the member's data.
    pub other_data_folders: Vec<String>,
}

/// A certificate or a key that is managed elsewhere.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CertificateSource {
    /// The SHA-256 of the file, in lower-case hex.
    pub sha256: String,
    /// The certificates in it, as PEM.
    pub certificates: String,
}

impl Started {
    /// Reads a line of `started.sh`, whose key lacks the prefix.
    pub fn read(&mut self, key: &str, value: &str) {
        match key {
            "pid" => self.pid = value.parse().unwrap_or_default(),
            "owner" => {
                let numbers = value.split_once(':').and_then(|(user, group)| user.parse().ok().zip(group.parse().ok()));
                self.owner = numbers.unwrap_or_default();
            }
            "arguments" => self.arguments = decode(value).split_terminator('\0').skip(1).map(str::to_owned).collect(),
            "variables" => self.variables = decode(value).lines().map(str::to_owned).collect(),
            "file" => self.file = Some(decode(value)),
            "etcdctl" => self.etcdctl = Some(value.to_owned()),
            "unit" => (self.arguments, self.variables) = crate::host::configured::read(&decode(value)),
            "file-is-newer" => self.file_is_newer = true,
            "program" => self.program = Some(value.to_owned()),
            "version" => {
                self.version = value.parse().ok().map(|it: Version| Version::new(it.major, it.minor, it.patch))
            }
            "other-folder" => self.other_data_folders.push(value.to_owned()),
            "folder" => value.trim_end_matches('/').clone_into(&mut self.folder),
            _ => {}
        }
    }
}

/// The text in Base64; empty if it is none.
#[must_use]
pub fn decode(base64: &str) -> String {
    let bytes = data_encoding::BASE64.decode(base64.as_bytes()).unwrap_or_default();
    String::from_utf8_lossy(&bytes).into_owned()
}
