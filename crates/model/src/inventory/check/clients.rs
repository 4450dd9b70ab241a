//! The keys `clients` and `auth.enabled`.

use super::checker::Checker;
use crate::inventory::clients::{ClientKind, DeclaredClient, UserSettings, certificates_name_users, patroni_prefix};
use crate::inventory::model::Host;
use crate::inventory::schema::{AllKeys, ClientEntry};
use crate::yaml::{At, Entries};
use common::error::paints;
use common::words::{ValueProblem, quoted};
use etcd::rights::Mode;
use etcd::users::ROOT;
use pki::ClientName;
use std::collections::BTreeMap;

const ADD_PASSWORD: &str = "add `password: { file: … }` or `password: { command: … }`";

/// Checks both keys. `own_user` is the user as whom etcd-ha logs in, if the inventory has a password for that.
pub(super) fn check_user_settings(
    checker: &mut Checker<'_>,
    auth_enabled: Option<At<bool>>,
    entries: &Entries<ClientEntry>,
    own_user: Option<&str>,
    hosts: &[Host],
) -> UserSettings {
    let can_log_in = own_user.is_some() || certificates_name_users(hosts);
    if !can_log_in && let Some(At { value: true, span }) = &auth_enabled {
        let message = "authentication would lock etcd-ha out, since the members take no certificate for a user";
        checker.refuse(span, message, ADD_PASSWORD);
    }
    let mut settings = UserSettings { auth_enabled: auth_enabled.map(|at| at.value), clients: Vec::new() };
    for (name, entry) in &entries.0 {
        let user = entry.value.user.at.as_ref().unwrap_or(name);
        if let Err(problem) = check_client_name(&name.value) {
            checker.add(crate::yaml::Problem::from_finding(problem, name.span.clone()));
            continue;
        }
        checker.check(user, check_user_name);
        checker.check(user, |user| require_free_user(user, own_user, hosts, &settings));
        let client = read_client(checker, name, &entry.value);
        if !client.is_absent {
            checker.check(name, |_| require_keys_of_kind(&client, &entry.value));
            checker.check(name, |_| require_way_to_log_in(&client, &entry.value, hosts));
        }
        settings.clients.push(client);
    }
    settings
}

fn read_client(checker: &mut Checker<'_>, name: &At<String>, entry: &ClientEntry) -> DeclaredClient {
    let kind = entry.kind.clone().value().unwrap_or_default();
    let mut password = None;
    if let Some(At { value: source, span }) = &entry.password.at {
        password = checker.secret(&source.file, &source.command, span);
    }
    DeclaredClient {
        name: name.value.clone(),
        user: entry.user.clone().value().unwrap_or_else(|| name.value.clone()),
        kind,
        prefixes: read_prefixes(checker, kind, entry),
        all_keys: entry.all_keys.clone().value().map(|right| match right {
            AllKeys::Read => Mode::Read,
            AllKeys::Write => Mode::ReadWrite,
        }),
        uses_gateway: kind == ClientKind::Patroni || entry.gateway.clone().value() == Some(true),
        password,
        is_absent: entry.absent.clone().value() == Some(true),
    }
}

/// Returns what the client may do below each prefix. A prefix that is in both lists may be written.
fn read_prefixes(checker: &mut Checker<'_>, kind: ClientKind, entry: &ClientEntry) -> BTreeMap<String, Mode> {
    let mut prefixes = BTreeMap::new();
    for (list, mode) in [(&entry.read, Mode::Read), (&entry.write, Mode::ReadWrite)] {
        for prefix in list.0.clone() {
            // `Checker::check` would skip an empty text, and that prefix would cover all keys.
            if let Err(problem) = check_prefix(&prefix.value) {
                checker.add(crate::yaml::Problem::from_finding(problem, prefix.span.clone()));
            }
            prefixes.insert(prefix.value, mode);
        }
    }
    if kind == ClientKind::Patroni {
        for part in entry.namespace.at.iter().chain(&entry.scope.at) {
            checker.check(part, check_prefix);
        }
        let namespace = entry.namespace.clone().value().unwrap_or_else(|| "/service/".to_owned());
        let scope = entry.scope.clone().value();
        prefixes.insert(patroni_prefix(&namespace, scope.as_deref()), Mode::ReadWrite);
    }
    prefixes
}

fn check_prefix(prefix: &str) -> Result<(), ValueProblem> {
    let problem = |what: &str| ValueProblem::new(format!("the prefix {} {what}", quoted(prefix)));
    if prefix.is_empty() || prefix == "*" {
        return Err(problem("is empty, or only a star").help("write the beginning of the keys, such as `/shop/`; for all keys, write `all_keys: read` or `all_keys: write`"));
    }
    if prefix.trim().is_empty() || prefix.chars().any(|character| character.is_control() || paints(character)) {
        return Err(
            problem("is blank, or has a control character").help("write the beginning of the keys, such as `/shop/`")
        );
    }
    if prefix.ends_with('*') {
        return Err(problem("ends with a star").help("leave the star out: a prefix covers all keys that begin with it"));
    }
    if [", ", ",/", " /"].iter().any(|separator| prefix.contains(separator)) {
        return Err(problem("looks like several").help("write a list, such as `[/shop/, /shared/]`"));
    }
    Ok(())
}

fn check_client_name(name: &str) -> Result<(), ValueProblem> {
    let problem = ValueProblem::new(format!("a client cannot be named {}", quoted(name)));
    match name.parse::<ClientName>() {
        Err(rule) => Err(problem.help(rule)),
        Ok(parsed) if parsed.is_admin() || name == ROOT => {
            Err(problem.help("that name stands for the administrator, who may use all keys; choose another one"))
        }
        Ok(_) => Ok(()),
    }
}

/// A user's name has to fit into a certificate, and must not look like a name that etcd-ha makes for itself.
fn check_user_name(user: &str) -> Result<(), ValueProblem> {
    const MAX_COMMON_NAME: usize = 64;
    let problem = ValueProblem::new(format!("a user cannot be named {}", quoted(user)));
    if user.trim() != user || user.chars().count() > MAX_COMMON_NAME || user.chars().any(char::is_control) {
        return Err(problem.help("a name has at most 64 characters, no control character, and no space around it"));
    }
    if user.starts_with(etcd::users::MARKER_START) || user.starts_with(crate::users::JOB_USER_START) {
        return Err(problem.help("etcd-ha uses such names for itself"));
    }
    Ok(())
}

/// Fails if the name is taken by an administrator, by a host, or by one of the `earlier` clients.
fn require_free_user(
    user: &str,
    own_user: Option<&str>,
    hosts: &[Host],
    earlier: &UserSettings,
) -> Result<(), ValueProblem> {
    let taken_by = |owner: &str| ValueProblem::new(format!("the user {} is that of {owner}", quoted(user)));
    if user == ROOT || Some(user) == own_user {
        return Err(taken_by("the administrator").help("give the client a user of its own"));
    }
    if hosts.iter().any(|host| host.name == user) {
        return Err(taken_by("a host")
            .help("clients of that member's HTTP gateway could act as this user; choose another name"));
    }
    if let Some(other) = earlier.find_client_with_user(user) {
        return Err(taken_by(&format!("the client `{}`", other.name)).help("give each client a user of its own"));
    }
    Ok(())
}

/// Fails if the entry has a key that its `kind` would ignore.
fn require_keys_of_kind(client: &DeclaredClient, entry: &ClientEntry) -> Result<(), ValueProblem> {
    let has_patroni_keys = entry.scope.at.is_some() || entry.namespace.at.is_some();
    if has_patroni_keys && client.kind != ClientKind::Patroni {
        return Err(ValueProblem::new("`scope` and `namespace` are only for Patroni").help("add `kind: patroni`"));
    }
    let has_general_keys =
        !client.prefixes.is_empty() || client.all_keys.is_some() || client.uses_gateway || client.password.is_some();
    if has_general_keys && client.kind == ClientKind::Kubernetes {
        let problem =
            ValueProblem::new("`kind: kubernetes` takes no `read`, `write`, `all_keys`, `gateway` or `password`");
        return Err(problem.help("API servers need all rights, and log in with their certificate"));
    }
    Ok(())
}

/// Fails if the client has no password, and cannot log in with a certificate either.
fn require_way_to_log_in(client: &DeclaredClient, entry: &ClientEntry, hosts: &[Host]) -> Result<(), ValueProblem> {
    if entry.password.at.is_some() {
        return Ok(());
    }
    let cannot_log_in = |why: &str| ValueProblem::new(format!("`{}` cannot log in, since {why}", client.name));
    if client.uses_gateway {
        return Err(cannot_log_in("etcd's HTTP gateway needs a password").help(ADD_PASSWORD));
    }
    if certificates_name_users(hosts) {
        return Ok(());
    }
    let is_kubernetes = client.kind == ClientKind::Kubernetes;
    let help = if is_kubernetes { "API servers need TLS with `client_certificates: identify`" } else { ADD_PASSWORD };
    Err(cannot_log_in("the members take no certificate for a user").help(help))
}
