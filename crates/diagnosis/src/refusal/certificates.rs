//! Why certificates cannot be issued, revoked, or given to a member.

use super::steps::Joint::{Also, OrElse, Sentence};
use super::steps::Refusal;
use crate::cause::Cause;
use crate::command::Command;
use common::error::Explain as _;
use model::host::RecordGap;
use pki::{PkiError, PresentedSerial, Stage};
use std::path::PathBuf;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", prefix = "certificate.")]
pub enum CertificateObstacle {
    #[error("there is no key of a valid CA that has issued `{path}` on `{host}`")]
    NoIssuerKey { path: String, host: String },
    #[error("`{path}` of its `certificates` is missing")]
    FileMissing { path: String },
    #[error("it has no `certificates` in the inventory, and this machine has no CA key to issue them")]
    NoCaKey,
    #[error("{}{since}", PkiError::NotTrusted(.ca.clone()))]
    NotTrusted { ca: PathBuf, since: String },
    #[error("the members have certificates of etcd-ha now, but the inventory names others")]
    InventoryNamesOthers,
    #[error("the hosts have recorded clients that this PKI folder lacks, and that get no new files: {}", names.join(", "))]
    ClientsOfOtherFolder { names: Vec<String>, file: String },
    #[error(
        "etcd's authentication hides the member list, the alarms and the data, so it is unknown which members would join, leave or restart"
    )]
    PlanNeedsLogin,
    #[error(
        "each client's certificate would also open the port for peers, where etcd checks no rights: both ports have one CA, and the \
         members' certificates share no common name that clients lack"
    )]
    OpenPeerPort,
    #[error("`{name}` has left with certificates that no record may know, and those still work")]
    UnknownKeysOfMember { name: String },
    #[error(
        "`{name}` cannot be revoked: its serial number {} is also that of {} at {}. etcd compares only the numbers, so it would refuse \
         that member, too",
        presented.serial,
        if presented.is_of_ca { "a CA in the chain of the member" } else { "the certificate of the member" },
        presented.address
    )]
    SerialOfMember { name: String, presented: PresentedSerial, names_own_ca: bool },
    #[error("the members accept only peers with the common name `{name}`, which `{path}` on `{host}` lacks")]
    PeerLacksName { host: String, path: String, name: String },
    #[error("the members cannot restart one at a time: {why}")]
    NeedsOutage { why: String },
    #[error("the member on `{host}` asks clients for no certificate")]
    NoClientCertificates { host: String },
    #[error("`{host}` needs new certificates, and {why}")]
    FolderCannotIssue { host: String, why: String, leaving: String, in_restore: bool },
    #[error("`{host}` lacks the files of its `certificates`")]
    FoundFilesMissing { host: String, adopt_command: Option<String> },
    #[error("the peers have a CA of their own, and `{host}` has no `certificates` of it")]
    PeersHaveOwnCa { host: String },
    #[error("the member on `{host}` refuses certificates that the PKI folder has not revoked")]
    RevokedElsewhere { host: String, path: String },
    #[error("the setting `{option}` of `{host}` takes the place of etcd-ha's revocation list")]
    OwnRevocationList { option: String, host: String },
    #[error("`{path}` on `{host}` has none of the CAs that its member trusts{since}")]
    UntrustedCaFile { path: String, host: String, since: String, is_folder_old: bool },
    #[error("`backup.client`, `{path}`, is no certificate of the new CA, so backups would stop")]
    OldBackupClient { path: String },
    #[error(
        "`client-crl-file` or `peer-crl-file` is in PEM, with which etcd 3.6 and later refuse \
                 every connection"
    )]
    RevocationListInPem,
    #[error("the certificate of `{name}` is revoked")]
    ClientRevoked { name: String, file: String },
    #[error(
        "the certificate of `{name}` has the common name `{common_name}`; with authentication \
                 enabled, etcd refuses it to clients of its HTTP gateway"
    )]
    GatewayRefusesName { name: String, common_name: String },
    #[error("earlier certificates of `{name}` may still work, since {gap}")]
    UnrecordedCertificates { name: String, gap: RecordGap, is_rotating: bool, file: String },
}

impl From<CertificateObstacle> for Refusal {
    fn from(obstacle: CertificateObstacle) -> Self {
        let refusal = Self::of(Cause::CertificateObstacle(obstacle.clone().into()));
        match obstacle {
            CertificateObstacle::NoIssuerKey { .. } => {
                refusal.command(Command::NewCa { supersedes: false }, " changes to a new CA")
            }
            CertificateObstacle::FileMissing { .. } => refusal.text(
                Also,
                "put the file on the host; with the CA key, etcd-ha issues the certificates of a host \
                 that has no `certificates`",
            ),
            CertificateObstacle::NoCaKey => refusal.text(
                Also,
                "run `etcd-ha adopt` again with `--take-ca-key`, or set `pki.ca_cert` and `pki.ca_key`, \
                 or put certificates on the host and name them in its `certificates`",
            ),
            CertificateObstacle::NotTrusted { ca, .. } => {
                refusal.text(Also, PkiError::NotTrusted(ca).hint().unwrap_or_default())
            }
            CertificateObstacle::ClientsOfOtherFolder { file, .. } => refusal.text(
                Also,
                format!(
                    "give each client the files of `etcd-ha certs issue -i {file} --name NAME`, with `--cn` if its common name is \
                     another or none; `--cut-off-clients` goes on nevertheless"
                ),
            ),
            CertificateObstacle::UnknownKeysOfMember { .. } => {
                refusal.text(Also, "a new CA locks them out: `etcd-ha certs rotate-ca`, and then `--finish`")
            }
            CertificateObstacle::SerialOfMember { name, names_own_ca, .. } => advise_new_ca_before_revocation(refusal, &name, names_own_ca),
            CertificateObstacle::OpenPeerPort => refusal
                .text(Also, "give all members' certificates one common name")
                .text(OrElse, "set `peer-cert-allowed-hostname` in `etcd.settings` to a name that all of them have, and no client")
                .text(OrElse, "accept the risk with `tls: { accept_open_peer_port: true }`"),
            CertificateObstacle::PeerLacksName { .. } => refusal.text(Also, "order a certificate with that name").text(
                OrElse,
                "deploy with `tls: { accept_open_peer_port: true }`, after which the members accept any name",
            ),
            CertificateObstacle::PlanNeedsLogin => refusal.text(
                Also,
                "a plan needs one of these: the password of a user with the role `root` in the inventory's `auth`; `admin.pem` \
                 and `admin-key.pem` in the PKI folder; or the CA key",
            ),
            CertificateObstacle::InventoryNamesOthers => refusal.text(Also, REMOVE_CERTIFICATES),
            CertificateObstacle::NeedsOutage { .. } => refusal.text(
                Also,
                "`--allow-outage` restarts all members at once, and no client is served for some \
                 seconds; `etcd-ha status` shows the members' state",
            ),
            CertificateObstacle::NoClientCertificates { .. } => {
                refusal.text(Also, "delete the client's user instead: `etcd-ha etcdctl user delete NAME`, or `absent: true` if `clients` has it")
            }
            CertificateObstacle::FolderCannotIssue { leaving, in_restore, .. } => {
                refusal.text(Also, "use the current PKI folder").change_ca_without(leaving, in_restore)
            }
            CertificateObstacle::FoundFilesMissing { adopt_command, .. } => advise_on_missing_files(refusal, adopt_command),
            CertificateObstacle::PeersHaveOwnCa { .. } => {
                refusal.text(Also, "put them on the host, and name them in the inventory")
            }
            CertificateObstacle::RevokedElsewhere { path, .. } => refusal.text(
                Also,
                format!(
                    "use the PKI folder in which they were revoked, or copy `{path}` from the host into this \
                 one"
                ),
            ),
            CertificateObstacle::OwnRevocationList { .. } => {
                refusal.text(Also, "etcd reads one list: remove the setting, or revoke in your own list")
            }
            CertificateObstacle::UntrustedCaFile { is_folder_old, .. } => {
                refusal.text(Also, if is_folder_old { GET_CURRENT_FILES } else { CHANGE_CA_IN_STEPS })
            }
            CertificateObstacle::OldBackupClient { .. } => {
                refusal.text(Also, "issue one with the same common name (`etcd-ha certs issue`), and name it there")
            }
            CertificateObstacle::RevocationListInPem => {
                refusal.text(Also, "convert the list with `openssl crl -outform DER`; earlier versions read that, too")
            }
            CertificateObstacle::ClientRevoked { name, file } => refusal
                .text(Also, format!("`etcd-ha certs issue -i {file} --name {name} --force` lets the client back in")),
            CertificateObstacle::UnrecordedCertificates { is_rotating, file, .. } => advise_new_ca(refusal, is_rotating, file),
            CertificateObstacle::GatewayRefusesName { name, .. } => refusal.text(
                Also,
                format!(
                    "`etcd-ha certs issue --name {name} --cn '' --force` replaces it; copy the new one to \
                 the clients, close the old connections with `etcd-ha restart`, then run the same command \
                 again"
                ),
            ),
        }
    }
}

pub const REMOVE_CERTIFICATES: &str =
    "remove `certificates` from all its hosts by hand, and run the same command again";
const GET_CURRENT_FILES: &str = "get the current inventory and PKI folder, or remove `certificates` from the inventory";
const CHANGE_CA_IN_STEPS: &str = "put the old and the new CA into that file and deploy; then the new certificates; then \
                 the new CA alone. After `etcd-ha certs rotate-ca`, remove `certificates` from the \
                 inventory";

impl Refusal {
    /// The steps for a lost PKI folder: the host stays out until the other members have a new CA.
    fn change_ca_without(self, host: String, in_restore: bool) -> Self {
        let rest = ", change to a new CA with `etcd-ha certs rotate-ca --allow-outage`, and add the host \
                 with `etcd-ha deploy`";
        if in_restore {
            self.text(Sentence, format!("if it is lost, add `--without {host}`{rest}"))
        } else {
            self.run(Sentence, "if it is lost, run ", Command::Remove(host), rest)
        }
    }
}

fn advise_new_ca(refusal: Refusal, is_rotating: bool, file: String) -> Refusal {
    let refusal = Refusal { file: Some(file), ..refusal };
    if is_rotating {
        return refusal.command(Command::Rotate(Stage::Switch), " locks out all certificates of the old CA");
    }
    let effect = " begins the change to a new CA, and its `--finish` locks out all certificates of this one";
    refusal.command(Command::Rotate(Stage::Trust), effect)
}

fn advise_new_ca_before_revocation(refusal: Refusal, name: &str, names_own_ca: bool) -> Refusal {
    let edit = if names_own_ca { "change or delete `pki.ca_cert` and `pki.ca_key`, then " } else { "" };
    let advice = format!(
        "replace the CA first: {edit}run `etcd-ha certs rotate-ca`, `etcd-ha certs rotate-ca --finish` and \
                     `etcd-ha certs revoke {name}`"
    );
    refusal.text(Also, advice)
}

fn advise_on_missing_files(refusal: Refusal, adopt_command: Option<String>) -> Refusal {
    let alternative = match adopt_command {
        Some(line) => format!("let etcd-ha issue new ones: `{line}` copies the CA key"),
        None => "go on without that host until `etcd-ha certs rotate-ca` has made a new CA".to_owned(),
    };
    refusal.text(Also, "put them back").text(OrElse, alternative)
}
