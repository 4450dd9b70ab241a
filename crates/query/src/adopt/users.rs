//! The users of an adopted cluster, as comments for its inventory.

use super::inventory_text::text;
use common::error::{line, paints};
use common::text::one_line;
use etcd::rights::{Extent, Mode, Permission};
use etcd::users::{ROOT, UserTable};
use hosts::fleet::{Fleet, TaskError, read_cluster_from_database};
use model::users::find_host_of_job_user;
use pki::ClientName;

/// Returns comment lines that would declare the cluster's users. Empty if it has none. If they could not be read, one says why.
pub(super) fn describe_existing_users(fleet: &Fleet, table: Result<&UserTable, &TaskError>) -> String {
    let table = match table {
        Ok(table) => table,
        Err(error) => return format!("# etcd's users could not be read: {}\n", one_line(&line(error))),
    };
    let own_user = fleet.inventory.auth.as_ref().map_or(ROOT, |(user, _)| user);
    format_users(table, own_user)
}

/// Whether etcd's authentication is on, according to the first database file that can be read. `None` if none can be read.
pub(super) async fn is_auth_enabled_in_data(fleet: &Fleet) -> Option<bool> {
    for host in &fleet.inventory.hosts {
        let Ok(connection) = fleet.connection(host).await else { continue };
        if let Ok(Some(stored)) = read_cluster_from_database(&connection, &host.paths.data).await {
            return Some(stored.is_auth_enabled);
        }
    }
    None
}

fn format_users(table: &UserTable, own_user: &str) -> String {
    let mut lines = Vec::new();
    if table.is_auth_enabled {
        lines.push("Authentication is on. `enabled: true` under `auth` declares that.".to_owned());
    }
    let is_client = |user: &&String| *user != ROOT && *user != own_user && find_host_of_job_user(user).is_none();
    let clients: Vec<&String> = table.users.keys().filter(is_client).collect();
    if !clients.is_empty() {
        lines.push(
            "etcd has these users. A deploy gives a declared client exactly the listed rights in its own role."
                .to_owned(),
        );
        lines.push("clients:".to_owned());
    }
    for (index, user) in clients.into_iter().enumerate() {
        lines.push(format_entry(table, user, index + 1));
    }
    // A name from etcd must not end the comment.
    let is_unsafe = |character: char| paints(character) || (character.is_whitespace() && character != ' ');
    lines.iter().map(|line| format!("# {}\n", line.replace(is_unsafe, "?"))).collect()
}

/// Returns the line of `clients` for a user, with a remark on the rights that no entry can express. A user whose name is no valid
/// name of a client becomes `client-NUMBER`.
fn format_entry(table: &UserTable, user: &str, number: usize) -> String {
    let is_valid_name = user.parse::<ClientName>().is_ok_and(|name| !name.is_admin());
    let name = if is_valid_name { text(user) } else { format!("client-{number}") };
    let mut keys = Vec::new();
    if !is_valid_name {
        keys.push(format!("user: {}", text(user)));
    }
    let roles = &table.users[user];
    let permissions: Vec<&Permission> =
        roles.iter().filter(|role| *role != ROOT).filter_map(|role| table.roles.get(role)).flatten().collect();
    keys.extend(format_prefixes("write", Mode::ReadWrite, &permissions));
    keys.extend(format_prefixes("read", Mode::Read, &permissions));

    let mut line = format!("  {name}: {{ {} }}", keys.join(", "));
    for role in roles.iter().filter(|role| *role != user) {
        line += &format!("  # has the role {role}");
    }
    for permission in permissions.iter().filter(|permission| as_declarable_prefix(permission).is_none()) {
        line += &format!("  # may also {permission}");
    }
    line
}

/// Returns `KEY: [PREFIX, …]` for the permissions with this mode. `None` if there are none.
fn format_prefixes(key: &str, mode: Mode, permissions: &[&Permission]) -> Option<String> {
    let with_mode = permissions.iter().filter(|permission| permission.mode == mode);
    let prefixes: Vec<String> = with_mode.filter_map(|permission| as_declarable_prefix(permission)).map(text).collect();
    if prefixes.is_empty() {
        return None;
    }
    Some(format!("{key}: [{}]", prefixes.join(", ")))
}

/// Returns the permission's prefix if an inventory can declare the permission: the prefix is text, and may be read.
fn as_declarable_prefix(permission: &Permission) -> Option<&str> {
    if permission.extent != Extent::Prefix || permission.mode == Mode::Write {
        return None;
    }
    str::from_utf8(&permission.key).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_user_gets_one_comment_line() {
        let mut table = UserTable::default();
        let single_key = Permission { mode: Mode::Read, key: "/flag".into(), extent: Extent::Key };
        table.roles.insert("shop".into(), vec![Permission::on_prefix("/shop/", Mode::ReadWrite), single_key]);
        table.roles.insert("all\nhosts:".into(), vec![Permission::on_prefix("/a b", Mode::Read)]);
        for (user, role) in [("root", "root"), ("shop", "shop"), ("admin", "root"), ("x\ny", "all\nhosts:")] {
            table.users.insert(user.into(), [role.to_owned()].into());
        }
        let comments = format_users(&table, ROOT);
        let expected = [
            "# clients:",
            "#   client-1: { user: admin }  # has the role root",
            "#   shop: { write: [/shop/] }  # may also read the key /flag",
            r#"#   client-3: { user: "x\ny", read: ["/a b"] }  # has the role all?hosts:"#,
        ];
        assert_eq!(comments.lines().skip(1).collect::<Vec<_>>(), expected);
    }
}
