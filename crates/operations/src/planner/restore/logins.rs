//! Keeps the requests of clients with a password from hanging after a restore. See [`Logins`].

use super::record::{NewRestore, compute_number_above_all_seen};
use crate::planner::evidence::{Evidence, Halt};
use model::cluster::Cluster;
use model::cluster::restore::LastRestore;
use model::host::Logins;
use model::inventory::{Inventory, certificates_name_users};

/// Returns the clients whose tokens depend on the raft index. `None` if authentication is off both before and after the restore.
///
/// Data without authentication counts, too: an old token hangs as soon as authentication is on again.
pub(super) fn find_logins(
    inventory: &Inventory,
    evidence: &Evidence,
    is_on_in_backup: bool,
) -> Result<Option<Logins>, Halt> {
    let was_on = evidence.was_auth_on().unwrap_or_else(|| Logins::declared_in(inventory).is_some());
    if (was_on || is_on_in_backup) && Logins::can_hang_on(&inventory.hosts) {
        return Ok(Some(list_known_logins(inventory, evidence)?));
    }
    Ok(None)
}

/// Lists the declared and the recorded clients that have a password if authentication is on. etcd's users do not tell that: one who
/// logs in with a certificate has a random password.
fn list_known_logins(inventory: &Inventory, evidence: &Evidence) -> Result<Logins, Halt> {
    let Logins(mut names) = Logins::declared_in(inventory).unwrap_or_default();
    for client in evidence.ask_for_recorded_clients()? {
        let needs_password = match client.kind.as_str() {
            "patroni" => true,
            "client" => !certificates_name_users(&inventory.hosts),
            _ => false,
        };
        if needs_password || evidence.clients_with_password.contains(&client.name) {
            names.insert(client.name.to_string());
        }
    }
    Ok(Logins(names))
}

/// Chooses a raft index above that of every token which a client may hold.
pub(super) fn choose_raft_index(cluster: &Cluster<'_>, new_restore: &NewRestore<'_>) -> u64 {
    let reports = cluster.members.iter().flat_map(|health| health.reports());
    let index_of_members = reports.map(|(_, report)| report.status.applied_index).max().unwrap_or_default();
    let index_of_last_restore = cluster.last_restore().and_then(|last| last.record.raft_index).unwrap_or_default();
    let highest_known = index_of_members.max(index_of_last_restore).max(new_restore.snapshot.raft_index);
    compute_number_above_all_seen(i64::try_from(highest_known).unwrap_or(i64::MAX), cluster.local.begun).unsigned_abs()
}

/// Returns the clients that hang once the data from before this restore is swapped back in. Only members that were open to clients
/// have given out tokens.
pub(super) fn find_logins_of_swap_back(inventory: &Inventory, restore: &LastRestore<'_>) -> Option<Logins> {
    if restore.was_ever_opened || restore.was_open_to_clients() {
        return restore.record.former.remembered.logins_after_swap_back(inventory);
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use etcd::snapshot::Auth;
    use model::cluster::testing::inventory;
    use pki::Connected;

    #[test]
    fn logins_are_named_wherever_a_token_can_hang() {
        let auth = |is_enabled| Auth { is_enabled, ..Auth::default() };
        let recorded =
            [("db", "patroni"), ("web", "client"), ("app", "client"), ("metrics", "prometheus")].map(|(name, kind)| {
                Connected { name: name.parse().unwrap(), kind: kind.to_owned(), endpoints: Vec::new() }
            });
        let declared = "auth: { enabled: true }\nclients: { shop: { write: [/shop/], password: { file: pw } } }";
        let jwt = "etcd: { settings: { auth-token: 'jwt,priv-key=/k,sign-method=ES256' } }";
        let no_certificates = "tls: { client_certificates: ignore }";
        for (what, sections, is_on_now, is_on_in_backup, expected) in [
            ("no authentication", "", Some(false), false, None),
            ("no member answers", "", None, false, None),
            ("always on", "", Some(true), true, Some("db web")),
            ("only in the backup", "", Some(false), true, Some("db web")),
            ("turned on since the backup", "", Some(true), false, Some("db web")),
            ("a total loss", "", None, true, Some("db web")),
            ("a declared client", declared, None, false, Some("db shop web")),
            ("no login by certificate", no_certificates, Some(true), true, Some("app db web")),
            ("tokens without an index", jwt, Some(true), true, None),
        ] {
            let inventory = inventory(&format!("cluster: prod\nhosts: [10.0.0.1]\n{sections}"));
            let mut evidence = Evidence {
                clients: Some(recorded.to_vec()),
                clients_with_password: vec!["web".parse().unwrap()],
                ..Evidence::default()
            };
            evidence.cluster.auth = Some(is_on_now.map(auth));
            let logins = find_logins(&inventory, &evidence, is_on_in_backup).unwrap();
            assert_eq!(logins.map(|logins| Vec::from_iter(logins.0).join(" ")).as_deref(), expected, "{what}");
        }
    }
}
