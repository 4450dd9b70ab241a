//! Whether the endpoints that clients were given still lead to members. No client of Kubernetes learns new ones by itself.

use crate::desired::addresses::endpoints;
use crate::host::OtherHost;
use crate::inventory::{Host, Inventory};
use etcd::api::MemberUrl;
use pki::Connected;

/// Whether a client reaches the host's member at this URL.
#[must_use]
pub fn leads_to(endpoint: &str, host: &Host) -> bool {
    endpoint.parse::<MemberUrl>().is_ok_and(|url| {
        let is_served = if url.has_tls() { host.tls.serves_https() } else { host.tls.serves_http() };
        let mut names = host.extra_names.iter().chain([&host.address]);
        let is_client_port = is_served && url.port() == host.client_port;
        let is_metrics_port =
            host.metrics.is_some_and(|metrics| metrics.port == url.port() && metrics.tls == url.has_tls());
        (is_client_port || is_metrics_port) && names.any(|name| name.eq_ignore_ascii_case(url.host()))
    })
}

/// The client's endpoints that lead to none of these hosts.
#[must_use]
pub fn stale<'c>(client: &'c Connected, hosts: &[Host]) -> Vec<&'c str> {
    client.endpoints.iter().map(String::as_str).filter(|url| !hosts.iter().any(|host| leads_to(url, host))).collect()
}

/// The hosts and client ports in the client's endpoints, each named by its address. Prometheus has the ports for metrics instead.
#[must_use]
pub fn list_targets(client: &Connected) -> Vec<OtherHost> {
    if client.kind == "prometheus" {
        return Vec::new();
    }
    let urls = client.endpoints.iter().filter_map(|endpoint| endpoint.parse::<MemberUrl>().ok());
    urls.filter_map(|url| OtherHost::new(url.host(), url.host(), url.port())).collect()
}

/// The command that gives a client the present endpoints, and where they go.
#[must_use]
pub fn remedy(client: &Connected, inventory: &Inventory) -> String {
    let place = match client.kind.as_str() {
        "kubeadm" => {
            "`--etcd-servers` in each API server's manifest, and the ConfigMap `kubeadm-config` in `kube-system`"
        }
        "patroni" => "`etcd3.hosts` of every Patroni node",
        "prometheus" => "the `targets` in prometheus.yml",
        _ => "its configuration",
    };
    let name = &client.name;
    let kind = if client.kind == Connected::CERTIFICATE { "client" } else { &client.kind };
    // The client has its credential already, so the flag accepts nothing new.
    let needs_consent = kind == "prometheus" && inventory.users.auth_enabled.is_none();
    let flag = if needs_consent { " --all-keys" } else { "" };
    format!(
        "run `etcd-ha connect {kind} -i {} --name {name}{flag}`, and put the endpoints into {place}",
        inventory.shell_path()
    )
}

/// What to tell the user once these hosts are the members.
#[must_use]
pub fn notes(clients: &[Connected], inventory: &Inventory, hosts: &[Host]) -> Vec<String> {
    if inventory.has_pods() && clients.is_empty() {
        // Each API server uses only the member on its own host.
        return Vec::new();
    }
    let lacks_one =
        |client: &Connected| hosts.iter().any(|host| !client.endpoints.iter().any(|url| leads_to(url, host)));
    let outdated = clients.iter().filter(|client| lacks_one(client) || !stale(client, hosts).is_empty());
    let mut notes = vec![format!("endpoints  {}", endpoints(hosts))];
    notes.extend(outdated.map(|client| format!("for `{}`, {}", client.name, remedy(client, inventory))));
    if clients.is_empty() {
        notes.push("each client needs these endpoints; `etcd-ha connect` prints a configuration".to_owned());
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::testing::inventory;

    #[test]
    fn an_endpoint_is_stale_unless_a_member_serves_it() {
        let inventory = inventory(
            "cluster: prod\nhosts: [{ name: a, address: 10.0.0.1, extra_names: [etcd.example] }, { name: b, address: 'fd00::2' }]",
        );
        for (endpoint, is_stale) in [
            ("https://10.0.0.1:2379", false),
            ("https://etcd.example:2379", false),
            ("https://[fd00::2]:2379", false),
            ("https://10.0.0.3:2379", true),
            ("https://10.0.0.1:12379", true),
            ("http://10.0.0.1:2379", true),
            ("nonsense", true),
        ] {
            let clients =
                [Connected { name: "c".parse().unwrap(), kind: "kubeadm".into(), endpoints: vec![endpoint.into()] }];
            assert_eq!(stale(&clients[0], &inventory.hosts).len(), usize::from(is_stale), "{endpoint}");
            // It knows only one of the two members.
            assert!(notes(&clients, &inventory, &inventory.hosts)[1].contains("`kubeadm-config`"));
        }
    }
}
