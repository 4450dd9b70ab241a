//! Errors and their hints.

use super::kind::Kind;
use super::passphrase::PassphraseRequest;
use super::pem::ENCRYPTED_KEY;
use super::settings::CaFiles;
use super::validity::format_time;
use common::error::{ExitStatus, Explain, NewerFormat};
use std::io;
use std::path::{Path, PathBuf};
use time::OffsetDateTime;

/// What to do about an expired CA.
pub const EXPIRED_CA: &str = "members with an expired CA reject each other, so restart none of them; \
    `etcd-ha certs renew --ca --allow-outage` extends the CA, and `etcd-ha certs rotate-ca --allow-outage` replaces it";

/// Why certificates cannot be read, issued or written.
#[derive(Debug, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", prefix = "pki.")]
pub enum PkiError {
    #[error("failed to read `{path}`")]
    Read { path: PathBuf, source: io::Error },
    #[error("failed to write `{path}`")]
    Write { path: PathBuf, source: io::Error },
    #[error("failed to {action}: {reason}")]
    Failed { action: String, reason: String },
    /// The inventory has a value that cannot be in a certificate.
    #[error("{subject}: {problem}")]
    Invalid { subject: String, problem: String },
    #[error("{}", problem.message(files))]
    Ca { files: CaFiles, problem: CaProblem },
    #[error("`{missing}` is missing, but `{remaining}` exists")]
    CaLost { missing: PathBuf, remaining: PathBuf },
    /// Two runs created a CA in the same folder at the same time.
    #[error("`{0}` was created by another run in the meantime")]
    CaExists(PathBuf),
    #[error("CA key `{0}` is not from etcd-ha")]
    ExternalCaKey(PathBuf),
    #[error(
        "CA key `{}` is {}encrypted, and there is no passphrase for it",
        .0.key.display(),
        if .0.new { "to be " } else { "" }
    )]
    NoPassphrase(PassphraseRequest),
    #[error("the command of `pki.ca_key` has failed: {0}")]
    KeyCommandFailed(String),
    #[error("the new CA in `{folder}` has to be stored before any member trusts it")]
    NewCaNotStored { folder: PathBuf, ca_cert: PathBuf },
    #[error("there is no new passphrase for CA key `{0}`")]
    NoNewPassphrase(PathBuf),
    #[error("the passphrase of CA key `{0}` is wrong")]
    WrongPassphrase(PathBuf),
    #[error("there are no usable certificates in `{0}`")]
    NoCertificates(PathBuf),
    #[error("`{0}` has no CA key: the cluster has its certificates from elsewhere, or uses none")]
    NoCaKey(PathBuf),
    #[error("the admin certificate `{file}` expired on {}", format_time(*.end))]
    AdminExpired { file: PathBuf, end: OffsetDateTime },
    #[error("the admin certificate `{file}` is not valid before {}", format_time(*.start))]
    AdminNotYetValid { file: PathBuf, start: OffsetDateTime },
    #[error("the admin certificate `{0}` is revoked")]
    AdminRevoked(PathBuf),
    #[error("this would change the PKI folder `{dir}`: {change}")]
    Frozen { dir: PathBuf, change: String },
    #[error("there is a client certificate `{name}` already: `{file}`")]
    ClientExists { name: String, file: PathBuf },
    #[error("this PKI folder has no client certificate `{name}`")]
    NoClient { name: String, known: Vec<String> },
    #[error("a client certificate with the common name `root` has all rights once authentication is enabled")]
    RootNotConfirmed,
    #[error("`{file}` cannot be used: {problem}")]
    Unusable { file: PathBuf, problem: String },
    #[error("cannot encode `{name}` as PKCS#12: {reason}")]
    Pkcs12 { name: String, reason: String },
    #[error("the members trust another CA than `{0}`")]
    NotTrusted(PathBuf),
    #[error("the members trust `{0}` already")]
    AlreadyTrusted(PathBuf),
    #[error("etcd-ha cannot extend `{0}`, which was issued elsewhere")]
    IssuedElsewhere(PathBuf),
    #[error("the inventory no longer names the CA to which the rotation leads, `{0}`")]
    OtherNewCa(PathBuf),
    #[error("a rotation of the CA is under way")]
    Rotating,
    #[error("`{0}` is not a revocation list")]
    DamagedList(PathBuf),
    #[error("no client certificate `{name}` is known")]
    NothingToRevoke { name: String, known: Vec<String> },
    #[error(transparent)]
    Newer(#[from] NewerFormat),
}

/// Why a CA cannot be used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CaProblem {
    Certificate(Flaw),
    Key(Flaw),
    Mismatch,
    /// A TLS library rejects the certificate that the CA issued, for the reason given.
    Unverifiable(Kind, String),
}

/// What is wrong with the file of a certificate or a key. The message continues a sentence that starts with the file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Flaw {
    #[error("cannot be read: {0}")]
    Unreadable(String),
    #[error("holds no {0} in PEM form")]
    Empty(&'static str),
    #[error("is damaged: {0}")]
    Damaged(String),
    #[error("has expired: `{subject}` was valid until {}", format_time(*.end))]
    Expired { subject: String, end: OffsetDateTime },
    #[error("is not valid yet: `{subject}` is valid from {}", format_time(*.start))]
    NotYetValid { subject: String, start: OffsetDateTime },
    /// Other reasons why a certificate is not that of a CA for etcd.
    #[error("{0}")]
    Unsuitable(String),
    /// The key is encrypted in the format that preceded PKCS#8.
    #[error("is encrypted")]
    LegacyEncryption,
    #[error("is encrypted with another passphrase")]
    WrongPassphrase,
    #[error("is of a kind that cannot be used (in a `{0}` block)")]
    Unsupported(String),
}

impl PkiError {
    /// Whether to try another passphrase.
    #[must_use]
    pub fn is_wrong_passphrase(&self) -> bool {
        matches!(self, Self::WrongPassphrase(_))
    }

    /// Whether the PKI folder lacks the CA or the admin certificate, or has damaged ones.
    #[must_use]
    pub fn is_of_lost_files(&self) -> bool {
        matches!(self, Self::NoCertificates(_) | Self::CaLost { .. } | Self::Ca { .. }) && !self.is_expired_ca()
    }

    #[must_use]
    pub fn is_expired_ca(&self) -> bool {
        matches!(self, Self::Ca { problem: CaProblem::Certificate(Flaw::Expired { .. }), .. })
    }
}

impl Explain for PkiError {
    fn kind(&self) -> &'static str {
        self.into()
    }

    fn hint(&self) -> Option<String> {
        let hint = match self {
            Self::Ca { files, problem } => return problem.hint(files),
            Self::CaLost { missing, remaining } => return Some(lost_hint(missing, remaining)),
            Self::ExternalCaKey(path) => {
                let path = path.display();
                return Some(format!(
                    "`openssl pkcs8 -topk8 -in {path} -out NEW` encrypts it in a format that etcd-ha reads"
                ));
            }
            Self::NoClient { name, known } => {
                let known: Vec<_> = known.iter().map(|name| format!("`{name}`")).collect();
                return Some(format!(
                    "it has {}; use the copy of the folder that has issued it, or issue one with `etcd-ha certs issue --name {name}`",
                    known.join(", ")
                ));
            }
            Self::NothingToRevoke { known, .. } => {
                let known: Vec<_> = known.iter().map(|name| format!("`{name}`")).collect();
                return Some(format!(
                    "there is {}; `etcd-ha certs rotate-ca` also locks out certificates that were issued elsewhere. To revoke only \
                     one of those, copy it to `clients/NAME.pem` in the PKI folder",
                    known.join(", ")
                ));
            }
            Self::KeyCommandFailed(_) => "something has to be signed, so the command has to print the CA key",
            Self::NewCaNotStored { folder, ca_cert } => {
                return Some(format!(
                    "store `{}` so that the command of `pki.ca_key` prints it, copy `{}` to `{}`, and run this command again. \
                     Keep the old CA until the rotation has ended",
                    folder.join("ca-key.pem").display(),
                    folder.join("ca.pem").display(),
                    ca_cert.display()
                ));
            }
            Self::NotTrusted(_) => {
                "put back the cluster's PKI folder; if it is lost, move this one away, and run `etcd-ha certs rotate-ca`"
            }
            Self::AlreadyTrusted(_) => {
                "name the new CA in `pki.ca_cert` and `pki.ca_key`, or remove both to get a CA from etcd-ha"
            }
            Self::IssuedElsewhere(_) => {
                "have it signed again with the same key and subject, replace the file, and run this command again; \
                 `etcd-ha certs rotate-ca` changes to another CA"
            }
            Self::OtherNewCa(_) => "name it in `pki.ca_cert` and `pki.ca_key` again, until the rotation has ended",
            Self::Rotating => "end it first: `etcd-ha certs rotate-ca --finish`, or `--abort`",
            Self::DamagedList(_) => "every member has a copy, `crl.der` beside its certificates",
            Self::CaExists(_) => "run the same command again",
            Self::NoPassphrase(_) => {
                "etcd-ha asks for it on a terminal; otherwise use `--ca-pass-command` or `--ca-pass-fd`"
            }
            Self::NoNewPassphrase(_) => {
                "nothing was changed; etcd-ha asks for it on a terminal; otherwise use `--new-ca-pass-command` or \
                 `--new-ca-pass-fd`"
            }
            Self::NoCertificates(_) => {
                "`etcd-ha deploy` makes them; on another controller, copy the CA from the one that deployed; \
                 `etcd-ha adopt` reads a cluster that was set up otherwise"
            }
            Self::NoCaKey(_) => {
                "to issue certificates, run `adopt` again with `--take-ca-key`, or name your CA in `pki.ca_cert` and `pki.ca_key`. \
                 Otherwise put certificates from elsewhere into that folder: `ca.pem`, and `admin.pem` with `admin-key.pem`. Without TLS, \
                 `tls: { clients: both }` and `etcd-ha deploy` create a CA. Only if the key is lost, `etcd-ha certs rotate-ca` replaces the CA"
            }
            Self::AdminNotYetValid { .. } => {
                "check this machine's clock; if it is right, `etcd-ha repair` replaces the certificate"
            }
            Self::AdminExpired { .. } => "`etcd-ha repair` renews it, and those of the members",
            Self::AdminRevoked(_) => {
                "use the PKI folder in which it was revoked, or let `etcd-ha repair` issue a new one"
            }
            Self::Frozen { .. } => {
                "run the command without `--frozen-pki` where the folder is kept, and save the folder afterwards"
            }
            Self::ClientExists { .. } => {
                "`--force` replaces it and its key; members accept the old certificate until it expires"
            }
            Self::RootNotConfirmed => "choose another common name with `--cn`, or confirm this one with `--cn root`",
            Self::Unusable { .. } => {
                "`etcd-ha deploy` replaces the admin certificate, `etcd-ha certs issue --force` a client certificate"
            }
            _ => return None,
        };
        Some(hint.to_owned())
    }

    fn exit(&self) -> ExitStatus {
        match self {
            Self::Read { .. } | Self::Write { .. } | Self::Failed { .. } => ExitStatus::Failed,
            Self::NoCertificates(_)
            | Self::AdminExpired { .. }
            | Self::AdminNotYetValid { .. }
            | Self::AdminRevoked(_)
            | Self::Unusable { .. }
            | Self::Pkcs12 { .. } => ExitStatus::Failed,
            Self::CaLost { .. } | Self::Frozen { .. } | Self::NoCaKey(_) | Self::Newer(_) | Self::DamagedList(_) => {
                ExitStatus::Refused
            }
            Self::NotTrusted(_) | Self::AlreadyTrusted(_) | Self::IssuedElsewhere(_) => ExitStatus::Refused,
            Self::KeyCommandFailed(_) => ExitStatus::Failed,
            Self::NewCaNotStored { .. } | Self::OtherNewCa(_) | Self::Rotating => ExitStatus::Refused,
            Self::Ca { files, .. } if !files.external => ExitStatus::Refused,
            Self::CaExists(_) => ExitStatus::Locked,
            _ => ExitStatus::Usage,
        }
    }
}

impl CaProblem {
    fn message(&self, files: &CaFiles) -> String {
        let (certificate, key) = (files.certificate.display(), files.key.display());
        match self {
            Self::Certificate(flaw) => format!("CA certificate `{certificate}` {flaw}"),
            Self::Key(flaw) => format!("CA key `{key}` {flaw}"),
            Self::Mismatch => format!("CA key `{key}` does not belong to CA certificate `{certificate}`"),
            Self::Unverifiable(kind, reason) => {
                format!("the {kind} issued by CA `{certificate}` would not verify: {reason}")
            }
        }
    }

    fn hint(&self, files: &CaFiles) -> Option<String> {
        let (certificate, key) = (files.certificate.display(), files.key.display());
        Some(match self {
            Self::Certificate(Flaw::NotYetValid { .. }) => "check this machine's clock".to_owned(),
            Self::Certificate(Flaw::Expired { .. }) if !files.external => EXPIRED_CA.to_owned(),
            Self::Key(_) | Self::Mismatch if files.key_command.is_some() => {
                format!("the command of `pki.ca_key` has to print the key of `{certificate}` as PEM")
            }
            Self::Key(Flaw::Unsupported(label)) if label != ENCRYPTED_KEY => format!(
                "RSA of 2048 to 4096 bits, ECDSA P-256 and P-384 and Ed25519 work; \
                 `openssl pkcs8 -topk8 -nocrypt -in {key} -out PLAIN` converts the key to the most common format"
            ),
            Self::Key(Flaw::Unsupported(_) | Flaw::LegacyEncryption) => format!(
                "`openssl pkcs8 -topk8 -in {key} -out NEW` asks for both passphrases and encrypts it in a supported \
                 format: PKCS#8 with AES, and PBKDF2 or scrypt"
            ),
            // A new CA would cut off a running cluster, since etcd reads the CA only when it starts.
            _ if !files.external => {
                "restore the CA's files from a backup; etcd-ha never replaces a CA that a cluster may still use"
                    .to_owned()
            }
            Self::Certificate(Flaw::Unreadable(_)) | Self::Key(Flaw::Unreadable(_)) => return None,
            Self::Certificate(_) => format!("inspect it with `openssl x509 -text -noout -in {certificate}`"),
            Self::Key(_) => format!("inspect it with `openssl pkey -noout -in {key}`"),
            Self::Mismatch => {
                "compare `openssl x509 -pubkey -noout -in CERTIFICATE` with `openssl pkey -pubout -in KEY`".to_owned()
            }
            Self::Unverifiable(..) => {
                "the CA's own extensions (name constraints, usages, path length) may forbid these certificates"
                    .to_owned()
            }
        })
    }
}

fn lost_hint(missing: &Path, remaining: &Path) -> String {
    if missing.file_name().is_some_and(|name| name == "ca.pem") {
        format!("every member has a copy, `ca.pem` beside its certificates: copy it to `{}`", missing.display())
    } else {
        format!(
            "restore it from a backup, or replace the CA with `etcd-ha certs rotate-ca`; if no cluster uses these \
             certificates yet, delete the folder `{}` to start over",
            remaining.parent().unwrap_or(remaining).display()
        )
    }
}
