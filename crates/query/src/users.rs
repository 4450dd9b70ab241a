//! The users of clients in etcd, for the time when authentication is enabled.

use crate::Hosts;
use crate::connections::{close_connections, mark_connections};
use common::error::{Error, ExitStatus};
use diagnosis::refusal::ConnectionObstacle;
use etcd::rights::RoleChange;
use etcd::users::{PasswordCheck, ROOT, UserTable};
use hosts::fleet::users::{
    Passwords, apply_user_plan, find_serving_host, generate_password, observe_obstacle_to_passwords, read_common_names,
    read_job_common_name, read_user_table, require_passwords_to_reach_all,
};
use hosts::fleet::{Fleet, TaskError};
use model::cluster::Needs;
use model::inventory::Inventory;
use model::users::gateway::{find_gateway_collisions, list_present_gateway_names};
use model::users::{JobLogins, UserPlan, plan_administrators, plan_job_users};
use pki::{ClientName, PkiError};
use std::io;
use std::path::{Path, PathBuf};

/// What a user may do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Rights {
    /// Everything, by the role `root`.
    All,
    /// Read and write the keys that begin with this text, by a role that is named like the user.
    Keys(String),
}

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
        let file = pki::client_files(&inventory.pki, name).login_file();
        let old = old_password(&file)?;
        let is_new = old.is_none();
        let password = old.unwrap_or_else(|| generate_password().to_string());
        let configuration =
            format!("{configuration}  username: {name}\n{PASSWORD}{}\n", model::inventory::scalar(&password));
        Ok(Self { password, is_new, file, configuration })
    }
}

/// The password that `connect` has given a client. `None` if the PKI folder has none.
pub fn read_stored_password(inventory: &Inventory, name: &ClientName) -> Result<Option<String>, PkiError> {
    old_password(&pki::client_files(&inventory.pki, name).login_file())
}

/// The password in the configuration that an earlier run wrote.
fn old_password(file: &Path) -> Result<Option<String>, PkiError> {
    // A password from the inventory is in quotes.
    let unquote = |written: &str| serde_json::from_str(written).unwrap_or_else(|_| written.to_owned());
    match std::fs::read_to_string(file) {
        Ok(text) => Ok(text.lines().find_map(|line| line.strip_prefix(PASSWORD)).map(unquote)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(PkiError::Read { path: file.to_owned(), source }),
    }
}

/// Creates the user, the administrators and the users of the backup jobs, under the hosts' lock. Returns the names of all users.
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

/// Asks a member whether etcd's authentication is on.
pub async fn is_auth_enabled(hosts: &Hosts) -> Result<bool, Error> {
    Ok(read_user_table(&hosts.fleet).await?.is_auth_enabled)
}

/// What [`create`] would do.
pub struct Preview {
    pub change: RoleChange,
    /// Why no user can be added now, if one has to be.
    pub refusal: Option<TaskError>,
}

/// Finds out what [`create`] would do. Takes no lock.
pub async fn preview(hosts: &Hosts, user: &User, was_connected: bool) -> Result<Preview, Error> {
    let table = read_user_table(&hosts.fleet).await?;
    let change = plan_role(&table, user, was_connected);
    let mut refusal = None;
    if plan_user(hosts.inventory(), &table, user, &change).sets_passwords() {
        refusal = observe_obstacle_to_passwords(&hosts.fleet).await?;
    }
    Ok(Preview { change, refusal })
}

fn plan_role(table: &UserTable, user: &User, was_connected: bool) -> RoleChange {
    match &user.rights {
        Rights::All => RoleChange::default(),
        Rights::Keys(prefix) => table.role(&user.name).change_prefix(prefix, was_connected),
    }
}

async fn create_by(
    fleet: &Fleet,
    user: &User,
    was_connected: bool,
    review: impl Fn(&RoleChange) -> Result<(), Error>,
    warn: impl Fn(&str),
) -> Result<Vec<String>, Error> {
    let table = read_user_table(fleet).await?;
    refuse_foreign_user(fleet, &table, user).await?;
    let change = plan_role(&table, user, was_connected);
    review(&change)?;
    let mut plan = plan_user(&fleet.inventory, &table, user, &change);
    add_job_users(fleet, &mut plan, &warn).await?;
    if user.login.is_some() && !table.users.contains_key(&user.name) {
        refuse_gateway_collision(fleet, &plan.table).await?;
    }
    // A refused run must not leave the file with the password.
    if plan.sets_passwords() {
        require_passwords_to_reach_all(fleet).await?;
    }
    let mut passwords = Passwords::new();
    if let Some(login) = &user.login {
        // Before the user exists, so that the password is never lost.
        pki::create_clients_folder(&fleet.inventory.pki)?;
        pki::write_private_file(&login.file, login.configuration.as_bytes(), true)?;
        passwords.insert(user.name.clone(), login.password.clone().into());
    }
    fleet.recorder.begin_standalone_change().await?.as_deref().into_iter().for_each(warn);
    let takes_access = table.is_auth_enabled && !change.losses.is_empty();
    let closing = mark_connections(fleet, takes_access).await?;
    apply_user_plan(fleet, &plan, passwords).await?;
    fleet.recorder.note_action(&match &user.rights {
        Rights::All => format!("let the user `{}` do everything", user.name),
        Rights::Keys(prefix) => format!("let the user `{}` read and write the keys below {prefix}", user.name),
    });
    for loss in &change.losses {
        fleet.recorder.note_action(&format!("no longer let the user `{}` {loss}", user.name));
    }
    if let Some(closing) = &closing {
        close_connections(fleet, closing).await?;
    }
    Ok(plan.table.users.into_keys().collect())
}

/// Plans the administrators, the `change` of the user's role, and the user.
fn plan_user(inventory: &Inventory, table: &UserTable, user: &User, change: &RoleChange) -> UserPlan {
    let mut plan = UserPlan::starting_from(table);
    plan_administrators(&mut plan, inventory);
    for step in &change.steps {
        plan.add_request(step.to_request(&user.name));
    }
    let role = if user.rights == Rights::All { ROOT } else { &user.name };
    plan.ensure_user_with_role(&user.name, role);
    plan
}

/// Adds users for the members' backup jobs to the plan, so that `auth enable` stops no backup.
async fn add_job_users(fleet: &Fleet, plan: &mut UserPlan, warn: &impl Fn(&str)) -> Result<(), TaskError> {
    let cluster = fleet.observe(None, Needs::default(), None).await?;
    let logins = JobLogins::as_installed(&cluster);
    if !logins.is_complete && !logins.users_by_host.is_empty() {
        warn(
            "the backup job of a host that does not answer gets no user now; run the same command again when the host is back",
        );
    }
    let job_common_name = read_job_common_name(&fleet.inventory).unwrap_or_else(|error| {
        warn(&format!("{error}; each backup job gets a user of its own instead"));
        None
    });
    plan_job_users(plan, &logins, job_common_name.as_deref());
    Ok(())
}

/// Refuses a new client of the HTTP gateway if it could act as the user that a server certificate names.
async fn refuse_gateway_collision(fleet: &Fleet, users_afterwards: &UserTable) -> Result<(), TaskError> {
    let cluster = fleet.read_cached_and_local_state(Needs::default()).await?;
    let names = list_present_gateway_names(cluster.observed());
    match find_gateway_collisions(&fleet.inventory, names, Some(users_afterwards)).into_iter().next() {
        Some(collision) => Err(TaskError::refused(ConnectionObstacle::GatewayActsAsUser(collision))),
        None => Ok(()),
    }
}

/// Refuses to give a client an existing user who has more rights than requested, or a password that this machine does not know.
async fn refuse_foreign_user(fleet: &Fleet, table: &UserTable, user: &User) -> Result<(), TaskError> {
    let name = user.name.clone();
    if !table.users.contains_key(&name) {
        return Ok(());
    }
    if user.rights != Rights::All && table.has_role(&name, ROOT) {
        return Err(TaskError::refused(ConnectionObstacle::UserIsRoot { name }));
    }
    let Some(login) = &user.login else { return Ok(()) };
    // A password that this run has just made up cannot be that of the existing user.
    if login.is_new || is_password_refused(fleet, &name, &login.password).await? {
        let file = login.file.display().to_string();
        return Err(TaskError::refused(ConnectionObstacle::PasswordUnknown { name, file }));
    }
    Ok(())
}

async fn is_password_refused(fleet: &Fleet, user: &str, password: &str) -> Result<bool, TaskError> {
    let host = find_serving_host(fleet).await?;
    let answer = fleet.member(host).await?.check_password(user, password).await;
    let answer = answer.map_err(|source| TaskError::Member { member: host.name.clone(), source })?;
    Ok(matches!(answer, PasswordCheck::Wrong | PasswordCheck::UserTakesNone))
}

/// The client certificates whose common name is no user.
#[must_use]
pub fn without_user(inventory: &Inventory, users: &[String]) -> Vec<String> {
    let mut common_names = read_common_names(inventory);
    common_names.retain(|_client, common_name| !common_name.is_empty() && !users.contains(common_name));
    common_names.into_keys().collect()
}
