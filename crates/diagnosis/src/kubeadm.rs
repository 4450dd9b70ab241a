//! The steps that repair static pods of kubeadm, which etcd-ha only reads.

use super::cause::Cause;
use super::command::{Command, command_line};
use super::finding::Finding;
use super::remedy::Remedy;
use model::inventory::Inventory;

const MANIFEST: &str = "/etc/kubernetes/manifests/etcd.yaml";

/// Whether the members are static pods of kubeadm, as the place of their certificates shows.
#[must_use]
pub fn is_of_kubeadm(inventory: &Inventory) -> bool {
    let mut files = inventory.hosts.iter().filter_map(|host| host.tls.files.as_ref());
    inventory.adopted().is_some_and(|adopted| adopted.read_only)
        && files.any(|files| files.ca.ends_with("/pki/etcd/ca.crt"))
}

/// Whether the member has to join again without its data.
fn needs_new_pod(cause: &Cause) -> bool {
    match cause {
        Cause::LogLost { .. }
        | Cause::DatabaseLost { .. }
        | Cause::DataTooOld { .. }
        | Cause::LogDamaged { .. }
        | Cause::DatabaseDamaged
        | Cause::Removed { .. }
        | Cause::NotListed
        | Cause::WrongData
        | Cause::OtherCluster(_) => true,
        Cause::Logged(signature) => signature.needs_new_member,
        _ => false,
    }
}

/// Gives the findings the steps for kubeadm. A member that may have writes of its own gets none that drop them.
pub fn advise(findings: &mut [Finding], inventory: &Inventory) {
    let disputed: Vec<_> = findings
        .iter()
        .filter(|finding| finding.cause == Cause::OwnWrites)
        .map(|finding| finding.subject.clone())
        .collect();
    for finding in findings {
        if finding.cause == Cause::OwnWrites || !disputed.contains(&finding.subject) {
            advise_on(finding, inventory);
        }
    }
}

/// Replaces the commands of etcd-ha in a finding by the steps to take with kubeadm, where there are any.
fn advise_on(finding: &mut Finding, inventory: &Inventory) {
    let line = |name: &str, arguments: &str| Remedy::Shell(command_line(&inventory.shell_path(), name, arguments));
    let host = finding.host().and_then(|name| inventory.host(name));
    let steps = match (&finding.cause, host) {
        (Cause::AdoptedCertificatesExpired { .. }, _) => vec![
            Remedy::text("save the data, and then renew the certificates on each host. etcd reads them without a restart:"),
            line("backup", ""),
            Remedy::Shell("for name in etcd-server etcd-peer etcd-healthcheck-client apiserver-etcd-client; do kubeadm certs renew $name; done".to_owned()),
            Remedy::text(format!(
                "restart each API server afterwards, and copy the new healthcheck-client.crt and its key to admin.pem and admin-key.pem in {}",
                inventory.pki.dir.display()
            )),
        ],
        (Cause::NoQuorum { .. }, _) => {
            let force = format!(
                "only if they are gone permanently: on the host whose data `backup` has chosen, add `--force-new-cluster` to {MANIFEST}, and \
                 delete that line again once the member serves. Then run `kubeadm reset` and `kubeadm join --control-plane` on each other host"
            );
            return finding.remedies.push(Remedy::text(force));
        }
        (Cause::OwnWrites, _) => Vec::new(),
        (cause, Some(host)) if needs_new_pod(cause) => vec![
            Remedy::text(format!("once the others serve, take {} off the member list if it is still there:", host.name)),
            line("etcdctl", "member list"),
            line("etcdctl", "member remove ID"),
            Remedy::text(format!("on that host, move {MANIFEST} out of its folder. Once the pod is gone, move {}/member aside, and let it join again there:", host.paths.data)),
            Remedy::Shell("kubeadm join phase control-plane-join etcd --control-plane".to_owned()),
            Remedy::text("if that writes no manifest, as with Kubernetes 1.34:"),
            Remedy::Shell("kubeadm join phase etcd-join --control-plane".to_owned()),
        ],
        (Cause::NotManaged, Some(_)) => vec![
            Remedy::text("on that host, `crictl ps -a --name etcd` and `journalctl -u kubelet` say why the pod is down"),
            Remedy::text(format!("if {MANIFEST} is lost, this writes it again there; the member keeps its data:")),
            Remedy::Shell("kubeadm init phase etcd local".to_owned()),
        ],
        _ => return finding.remedies.retain(|remedy| !matches!(remedy.command(), Some(Command::TakingOver(_)))),
    };
    finding.remedies = steps;
    if let (Cause::OwnWrites | Cause::WrongData | Cause::OtherCluster(_), Some(host)) = (&finding.cause, host) {
        let save = "first save its data, and look with `etcd-ha backup diff` for keys that the others lack:";
        finding
            .remedies
            .splice(..0, [Remedy::text(save), line("backup", &format!("--unconfirmed --from {}", host.name))]);
    }
}
