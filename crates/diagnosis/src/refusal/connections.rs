//! Why a change would cut off clients or peers.

use super::steps::Joint::{Also, Line, OrElse};
use super::steps::Refusal;
use crate::cause::Cause;
use crate::probes::{UNRESOLVED_HINT, UnresolvedName};
use common::error::ExitStatus;
use model::inventory::Inventory;
use model::users::gateway::GatewayCollision;
use model::users::{DroppedClient, can_log_in};
use semver::Version;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", prefix = "connection.")]
pub enum ConnectionObstacle {
    #[error(
        "etcd's authentication is on, and the members would no longer take etcd-ha's certificate \
                 for a user"
    )]
    LosesLogin,
    #[error("no member would keep what these clients use:{lines}")]
    CutsOffClients { lines: String, has_one_member: bool },
    #[error("`{name}` would have no endpoint left: it was given {}", .endpoints.join(", "))]
    NoEndpointLeft { name: String, endpoints: Vec<String>, remedy: String, file: String },
    #[error("clients on {addresses} are connected only to `{member}`")]
    ConnectedToLeavingMember { addresses: String, member: String },
    #[error("the new certificate of `{host}` would lose the names {}", .names.join(", "))]
    LosesNames { host: String, names: Vec<String> },
    #[error("{why}")]
    TlsConflict { why: String, kind: ConflictKind },
    #[error(
        "before the last change it served peers without TLS, and the other members call it with \
                 TLS now"
    )]
    PeersUseTlsNow,
    #[error("`{host}` listened on {address} before, and no longer has that address")]
    AddressGone { host: String, address: String },
    #[error("`{}` cannot resolve the name `{}`, so `{}` would not rejoin after a restart", .0.on, .0.name, .0.member)]
    NameUnresolved(UnresolvedName),
    #[error("{why}")]
    CannotRoute { why: String },
    #[error("the members know only former addresses, and another machine has {own} now")]
    FormerAddressTaken { own: String },
    #[error("the member cannot move while another member has no vote")]
    MoveBesideLearner,
    #[error("etcd refuses the peer URL {url}, since the member `{holder}` has it")]
    PeerUrlInUse { url: String, holder: String },
    #[error("the host connects to the others from {address}, which its new certificate would not name")]
    SourceNotCertified { address: String },
    #[error("the member on `{host}` serves clients only {} TLS, so the inventory's `tls` would cut \
                 it off", if *.has_tls { "with" } else { "without" })]
    OtherClientProtocol { host: String, has_tls: bool },
    #[error(
        "the member on `{host}` has another protocol for peers, so the inventory's `tls` would \
                 cut it off"
    )]
    OtherPeerProtocol { host: String },
    #[error("with `clients: both`, etcd {version} may stop answering clients without TLS")]
    BothProtocolsUnreliable { version: Version, fixed: Version },
    #[error("{why}")]
    TransitionIncomplete { why: String },
    #[error("etcd has a user `{name}` already, who may do everything")]
    UserIsRoot { name: String },
    #[error("etcd has a user `{name}` already, and the password is not in {file}")]
    PasswordUnknown { name: String, file: String },
    #[error("authentication cuts off each client that does not log in, and the cluster is in use:{lines}")]
    AuthCutsOffClients { lines: String },
    #[error("`auth.enabled: false` would let every client read and write all keys")]
    AuthWouldEnd,
    #[error(
        "authentication would lock etcd-ha out: its certificate is no user with the role `root`, and this machine has no CA key"
    )]
    AuthLocksOut,
    #[error("etcd's user `{name}` was created with `--no-password`, and can never get one")]
    UserTakesNoPassword { name: String },
    #[error("{0}")]
    GatewayActsAsUser(GatewayCollision),
    #[error("the cluster's clients could not be checked when this run began, so authentication stays off")]
    ClientsUnchecked,
    #[error(
        "no user can be added, and no password set, while etcd 3.4 and 3.5 are mixed: {} would store an empty password",
        .members.join(", ")
    )]
    PasswordOnMixedVersions { members: Vec<String> },
    #[error(
        "etcd's users have changed since this run began, and it would now take a right away without ending its watches"
    )]
    UsersChangedDuringRun,
    #[error("only a restart ends the open watches on `{host}`, which is outside of `--limit`")]
    RestartOutsideLimit { host: String },
    #[error("the right is taken, but open watches on {} may still have it", .hosts.join(", "))]
    WatchesStayOpen { hosts: Vec<String>, file: String },
    #[error("the rights in `clients` limit no client without authentication, and the inventory lacks `auth.enabled`")]
    RightsUnenforced { edit: AuthEdit },
    #[error("without authentication, every client certificate of the CA in `certificates` opens all keys")]
    WholeCaHasAccess { edit: AuthEdit },
    #[error("`clients` lacks entries that were deployed, and their users would keep all rights: {}", quote_users(.clients))]
    ClientsDropped { clients: Vec<DroppedClient>, further_edit: Option<AuthEdit> },
    /// `doubt` says why it is unknown whether authentication is on.
    #[error("without authentication, the credential of `{name}` opens all keys{}", describe_doubt(.doubt.as_deref()))]
    CredentialOpensAllKeys { name: String, doubt: Option<String>, edit: AuthEdit, is_for_metrics: bool },
}

impl From<ConnectionObstacle> for Refusal {
    fn from(obstacle: ConnectionObstacle) -> Self {
        let refusal = Self::of(Cause::ConnectionObstacle(obstacle.clone().into()));
        match obstacle {
            ConnectionObstacle::PasswordOnMixedVersions { .. } => refusal.text(
                Also,
                "upgrade all members first, and replace or remove those that stay down; an upgrade without `--limit` \
                 changes the users after its last member",
            ),
            ConnectionObstacle::PeerUrlInUse { .. } => refusal.text(
                Also,
                "move that member to a free address first; `etcd-ha explain` says if hosts or disks are swapped",
            ),
            ConnectionObstacle::NameUnresolved(_) => refusal.text(Also, UNRESOLVED_HINT),
            ConnectionObstacle::LosesLogin => refusal.text(
                Also,
                "give a user with the role `root` a password (`etcd-ha etcdctl user add`), and name both \
                 in `auth`",
            ),
            ConnectionObstacle::CutsOffClients { has_one_member: true, .. } => refusal.text(
                Also,
                "no other member can serve the clients meanwhile: go on with `--cut-off-clients`, and then give \
                 them their new configuration (`etcd-ha connect` prints it)",
            ),
            ConnectionObstacle::CutsOffClients { .. } => refusal.text(
                Also,
                "move the clients first: change one member with `--limit HOST`, and give them its new \
                 endpoint (`etcd-ha connect` records that). `--cut-off-clients` goes on nevertheless",
            ),
            ConnectionObstacle::NoEndpointLeft { remedy, file, .. } => advise_new_endpoint(refusal, &remedy, &file),
            ConnectionObstacle::ConnectedToLeavingMember { .. } => refusal.text(
                Also,
                "no present member would stay: add the new host to the inventory and deploy, give the clients its \
                 endpoint, and then remove this member; `--cut-off-clients` goes on nevertheless",
            ),
            ConnectionObstacle::LosesNames { names, .. } => advise_on_lost_names(refusal, &names),
            ConnectionObstacle::TlsConflict { kind, .. } => refusal.text(Also, kind.hint()),
            ConnectionObstacle::PeersUseTlsNow => refusal.text(
                Also,
                "take other changes back in the inventory, and deploy; `tls.peers` cannot return to `http`",
            ),
            ConnectionObstacle::AddressGone { .. } => refusal.text(
                Also,
                "give the host that address again; or take the other changes back in the inventory, and \
                 deploy",
            ),
            ConnectionObstacle::CannotRoute { .. } => refusal.text(Also, RESTORE_ADDRESSES),
            ConnectionObstacle::FormerAddressTaken { .. } => refusal.text(Also, RESTORE_ADDRESSES),
            ConnectionObstacle::MoveBesideLearner => {
                refusal.text(Also, "deploy the new member first, with the old address in the inventory")
            }
            ConnectionObstacle::SourceNotCertified { address } => advise_extra_name(refusal, &address),
            ConnectionObstacle::OtherClientProtocol { .. } => refusal.text(
                Also,
                "deploy `tls: { clients: both }` first, and turn the old protocol off once all clients \
                 use the new one",
            ),
            ConnectionObstacle::OtherPeerProtocol { .. } => {
                refusal.text(Also, "`tls.peers` can only change from `http` to `https`: set it back")
            }
            ConnectionObstacle::BothProtocolsUnreliable { fixed, .. } => {
                refusal.text(Also, format!("leave `tls` as it was, and upgrade to etcd {fixed} or later first"))
            }
            ConnectionObstacle::TransitionIncomplete { .. } => {
                refusal.text(Also, "the rest of the inventory needs that: run it again without `--limit`")
            }
            ConnectionObstacle::AuthCutsOffClients { .. } => refusal.text(
                Also,
                "a connection does not show its user: check that each client has an entry in `clients`, and the \
                 configuration that `etcd-ha connect` prints; then add `--cut-off-clients`",
            ),
            ConnectionObstacle::AuthWouldEnd => refusal.text(Also, "add `--disable-auth` to turn authentication off"),
            ConnectionObstacle::AuthLocksOut => refusal.text(Also, "add `password: { file: FILE }` to `auth`"),
            ConnectionObstacle::UserTakesNoPassword { name } => {
                refusal.text(Also, delete_user(&common::shell::quote(&name)))
            }
            ConnectionObstacle::GatewayActsAsUser(_) => refusal.text(Also, GatewayCollision::REMEDY),
            ConnectionObstacle::ClientsUnchecked => refusal.text(Also, "run the same command again"),
            ConnectionObstacle::UsersChangedDuringRun => refusal.text(Also, "run the same command again"),
            ConnectionObstacle::RestartOutsideLimit { host } => {
                refusal.text(Also, format!("run the same command again with `{host}` in `--limit`"))
            }
            ConnectionObstacle::WatchesStayOpen { file, .. } => advise_on_open_watches(refusal, &file),
            ConnectionObstacle::RightsUnenforced { edit } => {
                refusal.text(Also, edit.hint()).text(Also, MOVE_CLIENTS_FIRST)
            }
            ConnectionObstacle::WholeCaHasAccess { edit } => refusal
                .text(Also, edit.hint())
                .text(OrElse, "write `enabled: false` there if the CA serves only this cluster's clients"),
            ConnectionObstacle::ClientsDropped { clients, further_edit } => {
                advise_absent_entries(refusal, &clients, further_edit)
            }
            ConnectionObstacle::CredentialOpensAllKeys { edit, is_for_metrics, .. } => {
                advise_authentication(refusal, edit, is_for_metrics)
            }
            ConnectionObstacle::UserIsRoot { name } => refusal.text(Also, delete_user(&name)),
            ConnectionObstacle::PasswordUnknown { name, .. } => refusal.text(Also, delete_user(&name)),
        }
    }
}

const RESTORE_ADDRESSES: &str = "give the hosts their former addresses back in addition to the new ones, start etcd, and \
                 deploy again; remove the former addresses after that";

const MOVE_CLIENTS_FIRST: &str = "`enabled: false` leaves all keys open while you move clients over";

fn quote_users(clients: &[DroppedClient]) -> String {
    let users: Vec<String> = clients.iter().map(|client| common::words::quoted(&client.user)).collect();
    users.join(", ")
}

fn describe_doubt(doubt: Option<&str>) -> String {
    doubt.map_or_else(String::new, |why| format!(", and it is unknown whether authentication is on: {why}"))
}

/// The edit of an inventory that turns authentication on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AuthEdit {
    AddKey,
    AddSection,
    /// The members take no certificate for a user, so etcd-ha needs a password.
    AddSectionWithPassword,
}

impl AuthEdit {
    #[must_use]
    pub fn of(inventory: &Inventory) -> Self {
        if inventory.auth.is_some() {
            Self::AddKey
        } else if can_log_in(inventory) {
            Self::AddSection
        } else {
            Self::AddSectionWithPassword
        }
    }

    fn hint(self) -> &'static str {
        match self {
            Self::AddKey => "add `enabled: true` under `auth` in the inventory",
            Self::AddSection => "add the line `auth: { enabled: true }` to the inventory",
            Self::AddSectionWithPassword => {
                "add the line `auth: { enabled: true, password: { file: FILE } }` to the inventory"
            }
        }
    }
}

fn delete_user(name: &str) -> String {
    format!("`etcd-ha etcdctl user delete {name}` deletes the user; then run the same command again")
}

/// What a certificate does not fit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConflictKind {
    CipherSuites,
    ServerCertificate,
    AllowedClientName,
    GatewayUsage,
    PeerUsage,
    AllowedPeerCommonName,
    AllowedPeerName,
}

impl ConflictKind {
    #[must_use]
    pub fn hint(self) -> &'static str {
        match self {
            Self::CipherSuites => {
                "list suites for both ECDSA and RSA; or first change `pki.key`, and run `etcd-ha certs \
                 renew`"
            }
            Self::ServerCertificate => "get one with that name and the usage serverAuth",
            Self::AllowedClientName => {
                "the client certificates of etcd-ha have no host names; remove that setting, and deploy"
            }
            Self::GatewayUsage => {
                "Patroni and other clients of that gateway need one with the usages serverAuth and clientAuth"
            }
            Self::PeerUsage => "name one with the usages serverAuth and clientAuth in `certificates.peer_cert`",
            Self::AllowedPeerCommonName => {
                "remove that setting and deploy; `peer-cert-allowed-hostname` with a name in \
                 `extra_names` can take its place"
            }
            Self::AllowedPeerName => "add that name to `extra_names` of each host, or remove the setting and deploy",
        }
    }
}

fn advise_absent_entries(refusal: Refusal, clients: &[DroppedClient], further_edit: Option<AuthEdit>) -> Refusal {
    let mut refusal = refusal.text(Also, "put the entries back, or remove the users with these lines under `clients`:");
    for client in clients {
        refusal = refusal.text(Line, format!("  {}", client.format_absent_entry()));
    }
    match further_edit {
        Some(edit) => refusal.text(Line, format!("also {}", edit.hint())).text(Also, MOVE_CLIENTS_FIRST),
        None => refusal,
    }
}

fn advise_authentication(refusal: Refusal, edit: AuthEdit, is_for_metrics: bool) -> Refusal {
    let mut refusal = refusal.text(Also, format!("{}, and deploy", edit.hint()));
    if is_for_metrics {
        refusal = refusal.text(Also, "metrics need no credential with `metrics: { scheme: http }` under `etcd`");
    }
    refusal.text(Also, "`--all-keys` accepts a credential for all keys")
}

fn advise_on_open_watches(refusal: Refusal, file: &str) -> Refusal {
    refusal.with_exit(ExitStatus::Unhealthy).text(
        Also,
        format!(
            "once those hosts and their members answer, `etcd-ha deploy -i {file}` ends the watches; if another tool \
                     manages the members, restart them with that tool"
        ),
    )
}

fn advise_new_endpoint(refusal: Refusal, remedy: &str, file: &str) -> Refusal {
    refusal.text(
                Also,
                format!(
                    "add any new host to the inventory and deploy first; then {remedy}; if the client is \
                 gone, delete `{file}` where it was set up, or revoke the client; `--cut-off-clients` goes on nevertheless"
                ),
            )
}

fn advise_extra_name(refusal: Refusal, address: &str) -> Refusal {
    refusal.text(
        Also,
        format!(
            "add `extra_names: [\"{address}\"]` to the host in the inventory, at least until that \
                 address is gone"
        ),
    )
}

fn advise_on_lost_names(refusal: Refusal, names: &[String]) -> Refusal {
    refusal.text(Also, format!("add `extra_names: {names:?}` to that host; `extra_names: [localhost]` drops them all"))
}
