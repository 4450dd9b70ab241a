//! The configuration with which kubeadm uses the cluster for Kubernetes.

use super::files::copies;
use crate::desired::config::client_url;
use crate::inventory::Inventory;
use pki::ClientName;

/// The paths that kubeadm uses for its own etcd, and the API server for its client certificate.
const CA: &str = "/etc/kubernetes/pki/etcd/ca.crt";
const CERTIFICATE: &str = "/etc/kubernetes/pki/apiserver-etcd-client.crt";
const KEY: &str = "/etc/kubernetes/pki/apiserver-etcd-client.key";

pub fn configuration(inventory: &Inventory, name: &ClientName) -> String {
    let (mut comment, mut files) = (String::new(), String::new());
    if inventory.serves_https() {
        comment = copies(inventory, name, "every control-plane node, readable by root", [CA, CERTIFICATE, KEY]);
        files = format!("    caFile: {CA}\n    certFile: {CERTIFICATE}\n    keyFile: {KEY}\n");
    }
    let endpoints: String = inventory.hosts.iter().map(|host| format!("      - {}\n", client_url(host))).collect();
    format!(
        "{comment}apiVersion: kubeadm.k8s.io/v1beta4 # v1beta3 before Kubernetes 1.31\n\
         kind: ClusterConfiguration\n\
         etcd:\n  external:\n    endpoints:\n{endpoints}{files}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::files::example;

    #[test]
    fn names_the_files_and_the_endpoints() {
        let (inventory, name) = example();
        assert_eq!(
            configuration(&inventory, &name),
            "# Copy these files to every control-plane node, readable by root only:
#   prod.pki/ca.pem             /etc/kubernetes/pki/etcd/ca.crt
#   prod.pki/clients/c.pem      /etc/kubernetes/pki/apiserver-etcd-client.crt
#   prod.pki/clients/c-key.pem  /etc/kubernetes/pki/apiserver-etcd-client.key
# To test them: `etcd-ha etcdctl -i prod.yaml --client c endpoint health`
apiVersion: kubeadm.k8s.io/v1beta4 # v1beta3 before Kubernetes 1.31
kind: ClusterConfiguration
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
