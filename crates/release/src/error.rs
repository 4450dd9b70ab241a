//! Errors of this crate.

use crate::Arch;
use common::error::{ExitStatus, Explain};
use std::error::Error;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

const CHOOSE_OTHER_VERSION: &str = "if the source lacks this version, name another one with `etcd.version`, or with `--via` for an intermediate version";
/// The advice for a download that fails after one server has redirected it to another.
const ALLOW_BOTH_HOSTS: &str = "a firewall or proxy has to allow both hosts";

/// Where the expected digest of an archive comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DigestOrigin {
    /// The key `release.sha256`.
    Inventory,
    /// The `SHA256SUMS` at this path or URL.
    Sums(String),
}

impl fmt::Display for DigestOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Inventory => f.write_str("the inventory"),
            Self::Sums(place) => write!(f, "`{place}`"),
        }
    }
}

/// The reason why a release archive was not obtained. URLs in it contain neither passwords nor queries.
#[derive(Debug, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", prefix = "release.")]
#[non_exhaustive]
#[allow(missing_docs, reason = "the messages say it")]
pub enum ReleaseError {
    #[error("no {what} at {}", quoted(searched))]
    NotFound { what: String, searched: Vec<PathBuf> },

    #[error("the release URL cannot be used: {0}")]
    BadUrl(String),

    #[error(transparent)]
    Proxy(common::proxy::UnusableProxy),

    #[error("`{value}` is not a SHA-256 digest for {arch}")]
    BadDigest { arch: Arch, value: String },

    #[error("`{url}` answered with HTTP status {status}")]
    Status {
        url: String,
        status: u16,
        /// The server that was asked first, if it has redirected to another one.
        redirected_from: Option<String>,
    },

    #[error("failed to fetch `{url}`{}", through(proxy.as_ref()))]
    Network {
        url: String,
        /// Host and port.
        proxy: Option<String>,
        /// The server that was asked first, if it has redirected to another one.
        redirected_from: Option<String>,
        source: Box<dyn Error + Send + Sync>,
    },

    #[error("`{place}` {fault}")]
    Rejected {
        /// A file, folder or URL.
        place: String,
        #[source]
        fault: Fault,
    },

    #[error("`{}` changed while it was read", .0.display())]
    Changed(PathBuf),

    #[error("failed to {action} `{}`", path.display())]
    Io { action: &'static str, path: PathBuf, source: io::Error },
}

/// What is wrong with an archive, a folder of binaries or a `SHA256SUMS`.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages say it")]
pub enum Fault {
    #[error("is larger than {0} bytes")]
    TooLarge(u64),

    #[error("is no list of releases in the format of GitHub's API")]
    NoList,

    #[error("has no digest of `{0}`")]
    NoDigest(String),

    #[error("is a web page, and `{first_server}` redirects there")]
    WebPage { first_server: String },

    #[error("has SHA-256 {found}, but {origin} says {expected}")]
    WrongDigest { found: String, expected: String, origin: DigestOrigin },

    #[error("is cut short")]
    Truncated,

    #[error("cannot be read as a tar.gz archive")]
    Damaged(#[source] io::Error),

    #[error("holds `{entry}`, {reason}")]
    UnsafeEntry { entry: String, reason: &'static str },

    #[error("holds `{found}` instead of the folder `{expected}`")]
    WrongContent { found: String, expected: String },

    #[error("lacks the binary `{0}`")]
    MissingBinary(&'static str),
}

impl ReleaseError {
    /// Adds the action and the path to an I/O error, for `map_err`.
    pub(crate) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io { action, path, source }
    }
}

impl Fault {
    /// Adds the file, folder or URL.
    pub(crate) fn of(self, place: impl Into<String>) -> ReleaseError {
        ReleaseError::Rejected { place: place.into(), fault: self }
    }

    fn hint(&self) -> Option<String> {
        let hint = match self {
            Self::NoDigest(_) => "give the archive's digest as `release.sha256` in the inventory",
            Self::WebPage { .. } => return Some(format!("{ALLOW_BOTH_HOSTS}, without a page for a login")),
            Self::WrongDigest { origin: DigestOrigin::Inventory, .. } => {
                "obtain the archive again, or correct `release.sha256`; a digest there that is only for an architecture \
                 applies to all versions"
            }
            Self::WrongDigest { .. } => {
                "the file is damaged or is not the release that it claims to be: compare with the digest that \
                 etcd publishes for this version, and obtain it again"
            }
            Self::Truncated | Self::Damaged(_) => "obtain the file again and compare its digest with the published one",
            Self::WrongContent { .. } => {
                "`release` in the inventory or `--release` has to name the archive of this version for each host's \
                 architecture; `{version}` and `{arch}` are filled in. To use the version of the archive, set `etcd.version`"
            }
            Self::MissingBinary(_) => "a release consists of etcd, etcdctl and, from 3.5 on, etcdutl",
            Self::TooLarge(_) | Self::NoList | Self::UnsafeEntry { .. } => return None,
        };
        Some(hint.to_owned())
    }
}

impl Explain for ReleaseError {
    fn kind(&self) -> &'static str {
        self.into()
    }

    fn hint(&self) -> Option<String> {
        let hint = match self {
            Self::Network { redirected_from: Some(first_server), .. } => {
                let general_advice = advise_on_network();
                return Some(format!("`{first_server}` redirects there, so {ALLOW_BOTH_HOSTS}; {general_advice}"));
            }
            // A proxy that blocks a host answers like this, but so does S3 for a missing file.
            Self::Status { status: 401 | 403 | 451, redirected_from: Some(first_server), .. } => {
                return Some(format!(
                    "`{first_server}` redirects there, so {ALLOW_BOTH_HOSTS}; if it does, check that the version exists"
                ));
            }
            Self::Network { .. } | Self::Status { status: 500.., .. } => return Some(advise_on_network()),
            Self::Status { status: 407, .. } => {
                "give the proxy's user and password in HTTPS_PROXY, as `http://user:password@proxy:3128`"
            }
            Self::Status { url, .. } if url.ends_with("/SHA256SUMS") => {
                return Some(format!(
                    "{CHOOSE_OTHER_VERSION}; an archive without SHA256SUMS beside it needs its digest as `release.sha256` in the inventory"
                ));
            }
            Self::Status { .. } | Self::NotFound { .. } | Self::BadUrl(_) => {
                return Some(format!(
                    "check `release` in the inventory or `--release`, where `{{version}}` and `{{arch}}` are filled in; {CHOOSE_OTHER_VERSION}"
                ));
            }
            Self::Proxy(_) => "check ALL_PROXY, HTTPS_PROXY and HTTP_PROXY",
            Self::BadDigest { .. } => "a SHA-256 digest consists of 64 hexadecimal digits",
            Self::Rejected { fault, .. } => return fault.hint(),
            Self::Changed(_) | Self::Io { .. } => return None,
        };
        Some(hint.to_owned())
    }

    fn exit(&self) -> ExitStatus {
        match self {
            Self::Status { status: 407 | 408 | 429 | 500.., .. }
            | Self::Network { .. }
            | Self::Changed(_)
            | Self::Io { .. } => ExitStatus::Failed,
            _ => ExitStatus::Usage,
        }
    }
}

/// The hint for a server that cannot be reached, or whose certificate is not trusted.
fn advise_on_network() -> String {
    // On macOS, the verifier of certificates reads only the keychain.
    let ca_advice =
        if cfg!(target_os = "macos") { "add its CA to the keychain" } else { "for another CA bundle SSL_CERT_FILE" };
    format!(
        "without internet access, set a mirror, an archive or a folder with `--release URL-or-path`; for a proxy, set \
         HTTPS_PROXY, HTTP_PROXY and NO_PROXY, and {ca_advice}"
    )
}

fn through(proxy: Option<&String>) -> String {
    proxy.map_or_else(String::new, |proxy| format!(" through proxy `{proxy}`"))
}

fn quoted(paths: &[PathBuf]) -> String {
    let quoted: Vec<_> = paths.iter().map(|path| format!("`{}`", path.display())).collect();
    quoted.join(", ")
}
