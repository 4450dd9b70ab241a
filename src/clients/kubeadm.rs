//! The configuration with which kubeadm uses the cluster for Kubernetes.

use super::files::{ClientTest, copies};
use model::cluster::space::{RETENTION, enables_auto_compaction};
use model::desired::addresses::client_url;
use model::inventory::Inventory;
use pki::ClientName;
use semver::Version;

/// The paths that kubeadm uses for its own etcd, and the API server for its client certificate.
const CA: &str = "/etc/kubernetes/pki/etcd/ca.crt";
const CERTIFICATE: &str = "/etc/kubernetes/pki/apiserver-etcd-client.crt";
const KEY: &str = "/etc/kubernetes/pki/apiserver-etcd-client.key";

/// The oldest external etcd that kubeadm 1.34 accepts.
const OLDEST: Version = Version::new(3, 5, 24);
const PROGRESS: &str = "watch-progress-notify-interval";
/// The size of the largest object that an API server sends, which is etcd's default limit.
const LARGEST_OBJECT: u64 = 3 << 19;

/// What in the inventory does not suit Kubernetes.
#[must_use]
pub fn warnings(inventory: &Inventory) -> Vec<String> {
    let (file, version) = (inventory.shell_path(), &inventory.version);
    let settings = || inventory.hosts.iter().map(|host| &host.settings);
    let in_settings = format!("the inventory's `etcd.settings`, and run `etcd-ha deploy -i {file}`");
    let upgrade = format!("kubeadm 1.34 and later refuse etcd before {OLDEST}");
    let experimental = if version.minor < 6 { "experimental-" } else { "" };
    let is_small = |bytes: &String| bytes.parse::<u64>().is_ok_and(|bytes| bytes < LARGEST_OBJECT);
    let warnings = [
        inventory.is_unversioned().then(|| format!("{upgrade}; `etcd-ha status -i {file}` shows the members' version")),
        (*version < OLDEST).then(|| {
            format!(
                "{upgrade}, and the inventory has {version}: run `etcd-ha upgrade -i {file} {}`",
                etcd::version::recommended()
            )
        }),
        settings().any(|own| !own.keys().any(|option| option.ends_with(PROGRESS))).then(|| {
            format!(
                "API servers drop their watch caches when a member restarts: write `{experimental}{PROGRESS}: 5s` into {in_settings}"
            )
        }),
        settings()
            .any(|own| own.get(RETENTION).is_some_and(|value| enables_auto_compaction(value)))
            .then(|| {
                format!(
                    "API servers compact the history themselves: remove `auto-compaction-retention` from {in_settings}"
                )
            }),
        settings()
            .any(|own| own.get("max-request-bytes").is_some_and(is_small))
            .then(|| format!("Kubernetes has objects of up to 1.5 MiB: remove `max-request-bytes` from {in_settings}")),
    ];
    warnings.into_iter().flatten().collect()
}

/// `control_plane` is the address in front of all API servers.
pub fn configuration(inventory: &Inventory, name: &ClientName, control_plane: Option<&str>) -> String {
    let control_plane = match control_plane {
        Some(address) => format!("controlPlaneEndpoint: \"{address}\""),
        None => "# For more than one control-plane node, name the load balancer in front of their API servers:\n\
                 # controlPlaneEndpoint: \"HOST:6443\""
            .to_owned(),
    };
    let (mut comment, mut files) = (String::new(), String::new());
    if inventory.serves_https() {
        comment = copies(
            inventory,
            name,
            "every control-plane node, readable by root",
            [CA, CERTIFICATE, KEY],
            ClientTest::User,
        );
        files = format!("    caFile: {CA}\n    certFile: {CERTIFICATE}\n    keyFile: {KEY}\n");
    }
    if inventory.hosts.iter().any(|host| host.paths.data == "/var/lib/etcd") {
        comment +=
            "# `kubeadm reset` empties /var/lib/etcd. Give a member on a Kubernetes node another `paths.data`.\n";
    }
    let endpoints: String = inventory.hosts.iter().map(|host| format!("      - {}\n", client_url(host))).collect();
    format!(
        "{comment}apiVersion: kubeadm.k8s.io/v1beta4 # v1beta3 before Kubernetes 1.31\n\
         kind: ClusterConfiguration\n{control_plane}\n\
         etcd:\n  external:\n    endpoints:\n{endpoints}{files}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::files::example;

    #[test]
    fn warns_of_what_does_not_suit_kubernetes() {
        const SUITS: &str = "watch-progress-notify-interval: 5s";
        for (version, settings, want) in [
            ("3.5.30", SUITS, ""),
            ("3.6.14", SUITS, ""),
            ("3.5.16", SUITS, "the inventory has 3.5.16"),
            ("3.5.30", "", "watch caches"),
            ("3.5.30", &format!("{SUITS}, auto-compaction-retention: 1h"), "compact the history"),
            ("3.5.30", &format!("{SUITS}, max-request-bytes: 1000000"), "1.5 MiB"),
        ] {
            let text = format!(
                "cluster: prod\netcd: {{ version: {version}, settings: {{ {settings} }} }}\nhosts: [{{ name: a, address: 192.0.2.1 }}]"
            );
            let said = warnings(&model::cluster::testing::inventory(&text));
            assert!(said.len() == usize::from(!want.is_empty()) && said.concat().contains(want), "{text}: {said:?}");
        }
    }

    #[test]
    fn names_the_files_and_the_endpoints() {
        let (inventory, name) = example();
        assert_eq!(
            configuration(&inventory, &name, Some("k8s.example:6443")),
            "# Copy these files to every control-plane node, readable by root only:
#   prod.pki/ca.pem             /etc/kubernetes/pki/etcd/ca.crt
#   prod.pki/clients/c.pem      /etc/kubernetes/pki/apiserver-etcd-client.crt
#   prod.pki/clients/c-key.pem  /etc/kubernetes/pki/apiserver-etcd-client.key
# To test them: `etcd-ha etcdctl -i prod.yaml --client c endpoint health`
# `kubeadm reset` empties /var/lib/etcd. Give a member on a Kubernetes node another `paths.data`.
apiVersion: kubeadm.k8s.io/v1beta4 # v1beta3 before Kubernetes 1.31
kind: ClusterConfiguration
controlPlaneEndpoint: \"k8s.example:6443\"
etcd:
  external:
    endpoints:
      - https://192.0.2.1:2379
      - https://[fd00::2]:2379
    caFile: /etc/kubernetes/pki/etcd/ca.crt
    certFile: /etc/kubernetes/pki/apiserver-etcd-client.crt
    keyFile: /etc/kubernetes/pki/apiserver-etcd-client.key
"
        );
    }
}
