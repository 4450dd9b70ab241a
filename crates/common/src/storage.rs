//! Where backups and secrets are. The crate `storage` reads and writes them.

use crate::url_login::require_clear_login;
use std::fmt;
use std::io;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use url::Url;

/// Where a secret comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SecretSource {
    File(PathBuf),
    /// A shell command that prints it.
    Command(String),
}

impl fmt::Display for SecretSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "`{}`", path.display()),
            // The command itself may contain a secret.
            Self::Command(_) => f.write_str("the output of a `command` of the inventory"),
        }
    }
}

/// Runs a shell command that prints a secret, and returns its output. The user sees its messages and questions.
///
/// # Errors
/// The command fails, or prints no text.
pub fn run_secret_command(command: &str) -> io::Result<String> {
    let output = Command::new("sh").args(["-c", command]).stderr(Stdio::inherit()).output()?;
    if !output.status.success() {
        return Err(io::Error::other(output.status.to_string()));
    }
    String::from_utf8(output.stdout).map_err(|error| io::Error::other(error.utf8_error()))
}

/// How a machine logs in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Login {
    Keys(Keys),
    /// With the role of the EC2 instance, from its metadata service.
    InstanceRole,
}

impl Default for Login {
    fn default() -> Self {
        Self::Keys(Keys::default())
    }
}

/// Where keys come from.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Keys {
    /// `NAME=value` lines with the names of AWS's variables, or the JSON of AWS's `credential_process`. `None` is the environment,
    /// and then AWS's files.
    pub source: Option<SecretSource>,
    pub profile: Option<String>,
}

/// The region that servers without regions accept.
pub const DEFAULT_REGION: &str = "us-east-1";
/// The sizes of the parts of an upload, in bytes. S3 takes 10,000 parts of at least 5 MiB, and the sender has one in memory.
pub const PART_SIZES: RangeInclusive<u64> = 5 << 20..=512 << 20;
const DEFAULT_PART_SIZE: u64 = 16 << 20;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BucketSettings {
    pub name: String,
    /// The beginning of all object names: empty, or with a slash at its end.
    pub prefix: String,
    /// The server's URL. `None` is AWS.
    pub endpoint: Option<String>,
    /// Without one, the region that the server names counts.
    pub region: Option<String>,
    /// Whether the bucket's name is in the path, and not in the host name. The default is true for other servers than AWS, and
    /// for a name with a dot, which AWS's certificate does not cover.
    pub path_style: Option<bool>,
    /// The CAs to trust instead of the system's.
    pub ca: Option<PathBuf>,
    pub credentials: Login,
    /// In bytes.
    pub part_size: Option<u64>,
}

#[derive(Debug, thiserror::Error)]
#[error("the endpoint is no URL like `https://s3.example.com`")]
pub struct InvalidEndpoint;

impl BucketSettings {
    /// The size in bytes up to which a file is uploaded in one request.
    #[must_use]
    pub fn part_size(&self) -> u64 {
        self.part_size.unwrap_or(DEFAULT_PART_SIZE)
    }

    /// The URL to which the names of files are appended.
    ///
    /// # Errors
    /// The endpoint is no valid URL.
    pub fn url(&self, region: &str) -> Result<String, InvalidEndpoint> {
        // Signatures need all other characters of a prefix as they are, and these encoded.
        let prefix = self.prefix.replace('@', "%40").replace('+', "%2B");
        Ok(format!("{}/{prefix}", self.bucket_url(region)?))
    }

    /// The URL of the whole bucket, without a slash at its end.
    pub fn bucket_url(&self, region: &str) -> Result<String, InvalidEndpoint> {
        let country = if region.starts_with("cn-") { ".cn" } else { "" };
        let endpoint = self.endpoint.clone().unwrap_or_else(|| format!("https://s3.{region}.amazonaws.com{country}"));
        require_clear_login(&endpoint).map_err(|_| InvalidEndpoint)?;
        let mut url = Url::parse(&endpoint).map_err(|_| InvalidEndpoint)?;
        if !["http", "https"].contains(&url.scheme()) || !url.username().is_empty() || url.password().is_some() {
            return Err(InvalidEndpoint);
        }
        url.set_query(None);
        url.set_fragment(None);
        if self.path_style.unwrap_or(self.endpoint.is_some() || self.name.contains('.')) {
            return Ok(format!("{}/{}", url.as_str().trim_end_matches('/'), self.name));
        }
        let host = format!("{}.{}", self.name, url.host_str().ok_or(InvalidEndpoint)?);
        url.set_host(Some(&host)).map_err(|_| InvalidEndpoint)?;
        Ok(url.as_str().trim_end_matches('/').to_owned())
    }
}
