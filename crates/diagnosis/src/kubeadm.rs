//! Advice for static pods of kubeadm: what to do with kubeadm's own commands.

mod work;

pub use work::KubeadmsWork;

use super::cause::Cause;
use super::command::{Command, command_line};
use super::finding::Finding;
use super::manual_step::ManualStep;
use super::remedy::{Fix, Remedy};
use model::cluster::Cluster;
use model::cluster::pods::has_founded_empty_cluster;
use model::inventory::{Host, Inventory};

const MANIFEST: &str = "/etc/kubernetes/manifests/etcd.yaml";
const ALLOW_CHANGES: &str = "write `managed_by: kubeadm` in the place of `read_only: true` in the inventory";
const CHANGE_OPTIONS: &str = "edit `etcd.local.extraArgs` with `kubectl -n kube-system edit configmap kubeadm-config`, and run \
                              `kubeadm upgrade node` on one control-plane node after the other";
/// Renews the certificates of etcd and of its clients on one host.
const RENEW_CERTIFICATES: &str = "for name in etcd-server etcd-peer etcd-healthcheck-client apiserver-etcd-client; do kubeadm certs renew $name; done";

/// Whether the members are static pods of kubeadm that etcd-ha may only read.
#[must_use]
pub fn has_read_only_pods(inventory: &Inventory) -> bool {
    inventory.hosts.iter().any(|host| host.is_read_only() && host.is_of_kubeadm())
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

/// Gives the findings about read-only pods the steps for kubeadm. A member that may have writes of its own gets none that drop them,
/// unless it has only founded an empty cluster.
pub fn advise(findings: &mut [Finding], cluster: &Cluster<'_>) {
    let disputed: Vec<_> = findings
        .iter()
        .filter(|finding| finding.cause == Cause::OwnWrites)
        .map(|finding| finding.subject.clone())
        .collect();
    for finding in findings {
        if finding.cause == Cause::OwnWrites || !disputed.contains(&finding.subject) {
            advise_on(finding, cluster);
        }
    }
}

/// Replaces the commands of etcd-ha in a finding by the steps to take with kubeadm, where there are any.
fn advise_on(finding: &mut Finding, cluster: &Cluster<'_>) {
    let inventory = cluster.inventory;
    if let Some(steps) = list_steps_of_kubeadm(finding, inventory) {
        finding.remedies = steps;
        return;
    }
    let host = finding.host().and_then(|name| inventory.host(name));
    match (&finding.cause, host) {
        (Cause::NoQuorum { .. }, _) => finding.remedies.push(Remedy::text(format!(
            "only if they are gone permanently: {ALLOW_CHANGES}, and `etcd-ha explain` offers a recovery"
        ))),
        (Cause::OwnWrites, Some(host)) if !has_founded_empty_cluster(cluster, host) => {
            finding.remedies = list_steps_to_save_data(inventory, host);
            finding
                .remedies
                .push(Remedy::text(format!("then {ALLOW_CHANGES}, and `etcd-ha explain` lists the choices")));
        }
        (Cause::OwnWrites | Cause::WrongData | Cause::OtherCluster(_), Some(host)) => {
            finding.remedies = list_steps_to_save_data(inventory, host);
            finding.remedies.extend(list_steps_to_rejoin(inventory, host));
            finding.remedies.push(Remedy::text("last, move kube-apiserver.yaml back"));
        }
        (cause, Some(host)) if needs_new_pod(cause) => finding.remedies = list_steps_to_rejoin(inventory, host),
        _ => finding.remedies.retain(|remedy| !matches!(remedy.command(), Some(Command::TakingOver(_)))),
    }
}

fn advise_command(inventory: &Inventory, name: &str, arguments: &str) -> Remedy {
    Remedy::Shell(command_line(&inventory.shell_path(), name, arguments))
}

fn list_steps_to_save_data(inventory: &Inventory, host: &Host) -> Vec<Remedy> {
    vec![
        Remedy::text("stop the API server on that host: move kube-apiserver.yaml out of /etc/kubernetes/manifests"),
        Remedy::text("then save its data, and look with `etcd-ha backup diff` for keys that the others lack:"),
        advise_command(inventory, "backup", &format!("--unconfirmed --from {}", host.name)),
    ]
}

fn list_steps_to_rejoin(inventory: &Inventory, host: &Host) -> Vec<Remedy> {
    let name = &host.name;
    let data = &host.paths.data;
    vec![
        Remedy::text(format!("once the others serve, take {name} off the member list if it is still there:")),
        advise_command(inventory, "etcdctl", "member list"),
        advise_command(inventory, "etcdctl", "member remove ID"),
        Remedy::text(format!(
            "on that host, move {MANIFEST} out of its folder. Once the pod is gone, move {data}/member aside, and let it join again there:"
        )),
        // A feature gate of kubeadm decides which of the two phases does the work. The other one does nothing.
        Remedy::Shell(format!(
            "kubeadm join phase control-plane-join etcd --control-plane; [ -e {MANIFEST} ] || kubeadm join phase etcd-join --control-plane"
        )),
        Remedy::text(format!("to have etcd-ha take these steps, {ALLOW_CHANGES}")),
    ]
}

/// Returns the steps for a finding that only kubeadm can correct. `None` for any other finding.
fn list_steps_of_kubeadm(finding: &Finding, inventory: &Inventory) -> Option<Vec<Remedy>> {
    Some(match finding.cause {
        Cause::AdoptedCertificatesExpired { .. } | Cause::CertificateExpired => vec![
            Remedy::text(
                "save the data, and then renew the certificates on each host. etcd reads them without a restart:",
            ),
            advise_command(inventory, "backup", ""),
            Remedy::Shell(RENEW_CERTIFICATES.to_owned()),
            Remedy::text(format!(
                "restart each API server afterwards, and copy the new healthcheck-client.crt and its key to admin.pem and admin-key.pem in {}",
                inventory.pki.dir.display()
            )),
        ],
        Cause::NotManaged => vec![
            Remedy::text("on that host, `journalctl -u kubelet` and the log in /var/log/pods say why the pod is down"),
            Remedy::text(format!(
                "if {MANIFEST} is lost, this writes it again there; the member keeps its data. FILE needs the ClusterConfiguration \
                 from the ConfigMap `kubeadm-config`, and an InitConfiguration with the host's `localAPIEndpoint`:"
            )),
            Remedy::Shell("kubeadm init phase etcd local --config FILE".to_owned()),
        ],
        Cause::MixedVersions => {
            vec![Remedy::text("on each host with the older version:"), Remedy::Shell("kubeadm upgrade node".to_owned())]
        }
        _ => return None,
    })
}

/// Takes the remedies that would write a member's files out of a finding about pods, and gives kubeadm's steps in their place.
#[must_use]
pub fn leave_files_to_kubeadm(cluster: &Cluster<'_>, mut finding: Finding) -> Finding {
    if let Some(steps) = list_steps_of_kubeadm(&finding, cluster.inventory) {
        finding.remedies = steps;
        return finding;
    }
    let is_about_quota =
        |remedy: &Remedy| matches!(remedy, Remedy::Manual(ManualStep::MakeRoom | ManualStep::RaiseQuota, _));
    if finding.remedies.iter().any(is_about_quota) || matches!(finding.cause, Cause::NearQuota(_)) {
        finding.remedies.retain(|remedy| !writes_files_of_member(remedy));
        let step = format!(
            "a pod takes its quota from `--quota-backend-bytes` in {MANIFEST}, not from the inventory. To keep that flag, {CHANGE_OPTIONS}"
        );
        finding.remedies.push(Remedy::text(step));
    }
    if finding.is_fault() && finding.cause != Cause::BackupsFail && finding.remedies.iter().any(writes_files_of_member)
    {
        finding.remedies.retain(|remedy| !writes_files_of_member(remedy));
        let step = format!(
            "the pod's options and certificates are kubeadm's: check {MANIFEST} and `kubeadm certs check-expiration` there"
        );
        finding.remedies.push(Remedy::text(step));
    }
    finding
}

fn writes_files_of_member(remedy: &Remedy) -> bool {
    if let Remedy::Repair(fix) = remedy {
        return matches!(
            fix,
            Fix::RestoreFiles
                | Fix::RollBack
                | Fix::Revoke
                | Fix::EndLockout
                | Fix::Move
                | Fix::RenewFound
                | Fix::RenewCertificates
                | Fix::OpenPorts
        );
    }
    matches!(remedy.command(), Some(Command::Deploy(_) | Command::TakeOver | Command::TakingOver(_)))
}
