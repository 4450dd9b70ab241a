//! The users of clients in etcd, for the time when authentication is enabled.

use crate::Hosts;
use common::error::{Error, ExitStatus};
use diagnosis::refusal::ConnectionObstacle;
use etcd::api::CallError;
use etcd::rights::RoleChange;
use hosts::fleet::{Fleet, TaskError};
use model::inventory::{ClientCertificates, Host, Inventory};
use pki::{ClientName, PkiError};
use rand::distr::{Alphanumeric, SampleString as _};
use rpc::{MemberClient, Rights};
use std::io;
use std::path::{Path, PathBuf};
use time::OffsetDateTime;

/// A user to create.
pub struct User {
    pub name: String,
    /// For clients of etcd's HTTP gateway. For the others, their certificate's common name is the user.
    pub login: Option<Login>,
    pub rights: Rights,
}

/// The password of a user, and the private file that keeps it.
pub struct Login {
    pub password: String,
    /// Whether the password is new, so that no file has it yet.
    pub is_new: bool,
    pub file: PathBuf,
    /// The client's configuration, with the password.
    pub configuration: String,
}

/// The beginning of the line with the password.
const PASSWORD: &str = "  password: ";
const PASSWORD_LENGTH: usize = 32;

impl User {
    /// The user who may use the keys below `keys`, and whose login completes the configuration. It keeps the password of an earlier run.
    pub fn with_password(
        inventory: &Inventory,
        name: &ClientName,
        keys: String,
        configuration: &str,
    ) -> Result<Self, PkiError> {
        let login = Some(Login::load_or_create(inventory, name, configuration)?);
        Ok(Self { name: name.to_string(), login, rights: Rights::Keys(keys) })
    }
}

impl Login {
    /// The login that completes the configuration, with the password of an earlier run or a new one. Writes no file.
    pub fn load_or_create(inventory: &Inventory, name: &ClientName, configuration: &str) -> Result<Self, PkiError> {
        let file = pki::client_files(&inventory.pki, name).certificate.with_extension("yaml");
        let old = old_password(&file)?;
        let is_new = old.is_none();
        let password = old.unwrap_or_else(|| Alphanumeric.sample_string(&mut rand::rng(), PASSWORD_LENGTH));
        let configuration = format!("{configuration}  username: {name}\n{PASSWORD}{password}\n");
        Ok(Self { password, is_new, file, configuration })
    }
}

/// The password in the configuration that an earlier run wrote.
fn old_password(file: &Path) -> Result<Option<String>, PkiError> {
    match std::fs::read_to_string(file) {
        Ok(text) => Ok(text.lines().find_map(|line| line.strip_prefix(PASSWORD)).map(str::to_owned)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(PkiError::Read { path: file.to_owned(), source }),
    }
}

/// Creates the user, `root` and the inventory's own user under the hosts' lock. Returns the names of all users.
///
/// `review` gets the change of the user's role before anything is changed. For `was_connected`, see
/// [`Role::change_prefix`](etcd::rights::Role::change_prefix).
pub async fn create(
    hosts: &Hosts,
    user: &User,
    was_connected: bool,
    review: impl Fn(&RoleChange) -> Result<(), Error>,
    warn: impl Fn(&str),
) -> Result<Vec<String>, Error> {
    hosts.fleet.connections.lock_where_possible().await?;
    let users = create_by(&hosts.fleet, user, was_connected, review, warn).await;
    hosts.fleet.recorder.end_standalone_change(users.as_ref().map(|_| ExitStatus::Done)).await;
    users
}

/// How [`create`] would change the user's role. Takes no lock.
pub async fn preview(hosts: &Hosts, user: &User, was_connected: bool) -> Result<RoleChange, Error> {
    let host = answering_host(&hosts.fleet).await?;
    let member = hosts.fleet.member(host).await?;
    let change = plan_role(&member, user, was_connected).await;
    Ok(change.map_err(|source| TaskError::Member { member: host.name.clone(), source })?)
}

async fn plan_role(member: &MemberClient, user: &User, was_connected: bool) -> Result<RoleChange, CallError> {
    match &user.rights {
        Rights::All => Ok(RoleChange::default()),
        Rights::Keys(prefix) => Ok(member.role(&user.name).await?.change_prefix(prefix, was_connected)),
    }
}

async fn answering_host(fleet: &Fleet) -> Result<&Host, Error> {
    let health = fleet.health_cache.get_health_unless_split().await?;
    if let Some(denial) = health.denial() {
        return Err(denial.into());
    }
    let answers = |name: &str| health.reports().any(|(probe, _)| probe.host == name);
    let host = fleet.inventory.hosts.iter().find(|host| answers(&host.name));
    let host = host
        .ok_or_else(|| TaskError::problem(ExitStatus::Unhealthy, "no member answers", "`etcd-ha explain` says why"))?;
    Ok(host)
}

async fn create_by(
    fleet: &Fleet,
    user: &User,
    was_connected: bool,
    review: impl Fn(&RoleChange) -> Result<(), Error>,
    warn: impl Fn(&str),
) -> Result<Vec<String>, Error> {
    let host = answering_host(fleet).await?;
    let member = fleet.member(host).await?;
    let failed = |source| TaskError::Member { member: host.name.clone(), source };
    let users = member.users().await.map_err(failed)?;
    let exists = users.contains(&user.name);
    if exists && user.rights != Rights::All && member.may_do_everything(&user.name).await.map_err(failed)? {
        return Err(TaskError::refused(ConnectionObstacle::UserIsRoot { name: user.name.clone() }).into());
    }
    if let Some(login) = &user.login
        && exists
        && (login.is_new || member.refuses_password(&user.name, &login.password).await)
    {
        return Err(TaskError::refused(ConnectionObstacle::PasswordUnknown {
            name: user.name.clone(),
            file: login.file.display().to_string(),
        })
        .into());
    }
    let change = plan_role(&member, user, was_connected).await.map_err(failed)?;
    review(&change)?;
    if let Some(login) = &user.login {
        // Before the user exists, so that the password is never lost.
        pki::create_clients_folder(&fleet.inventory.pki)?;
        pki::write_private_file(&login.file, login.configuration.as_bytes(), true)?;
    }
    fleet.recorder.begin_standalone_change().await?.as_deref().into_iter().for_each(warn);
    // First, since a user who was created without a password can never get one.
    if let Some(own) = fleet.controller.login().await?.filter(|own| !users.contains(&own.user)) {
        member.add_user(&own.user, Some(&own.password), &Rights::All).await.map_err(failed)?;
    }
    if !needs_login(&fleet.inventory) {
        member.add_root().await.map_err(failed)?;
    }
    for step in &change.steps {
        member.change_role(&user.name, step).await.map_err(failed)?;
    }
    let password = user.login.as_ref().map(|login| login.password.as_str());
    member.add_user(&user.name, password, &user.rights).await.map_err(failed)?;
    Ok(member.users().await.map_err(failed)?)
}

/// Whether authentication would lock etcd-ha out: the members take no certificate for a user, and the inventory has no password.
#[must_use]
pub fn needs_login(inventory: &Inventory) -> bool {
    let ignores = |host: &Host| !host.tls.serves_https() || host.tls.client_certificates == ClientCertificates::Ignore;
    inventory.auth.is_none() && inventory.hosts.iter().any(ignores)
}

/// The client certificates whose common name is no user.
pub fn without_user(inventory: &Inventory, users: &[String]) -> Result<Vec<String>, Error> {
    let mut names = pki::client_names(&inventory.pki)?;
    names.retain(|name| {
        let name = name.parse().ok();
        let client =
            name.and_then(|name| pki::client_certificate(&inventory.pki, &name, OffsetDateTime::now_utc()).ok());
        let client = client.filter(|client| !pki::is_revoked(&inventory.pki, client));
        client.is_some_and(|client| !client.common_name.is_empty() && !users.contains(&client.common_name))
    });
    Ok(names)
}
