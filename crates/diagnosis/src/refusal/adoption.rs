//! Why a cluster cannot be adopted or taken over.

use super::steps::Joint::Also;
use super::steps::Refusal;
use crate::cause::Cause;
use crate::command::Command;
use crate::fitness::{OLDEST_SYSTEMD, WAY_FROM_OLD_SYSTEMD};
use etcd::identity::ClusterId;
use model::cluster::start_hazard::StartHazard;
use time::OffsetDateTime;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", prefix = "adoption.")]
pub enum AdoptionObstacle {
    #[error("{0}")]
    OfKubeadm(crate::kubeadm::KubeadmsWork),
    #[error("the pods serve another cluster than the one in `adopted.cluster_id`")]
    PodsOfOtherCluster { adopt_command: String },
    #[error("no member shows its version")]
    NoVersion,
    #[error("no host has the certificate of the members' CA")]
    NoCaCertificate,
    #[error("the members `{one}` and `{other}` differ in their use of TLS")]
    TlsDiffers { one: String, other: String },
    #[error("the CA expired on {}, so its key is of no use", pki::format_time(*.end))]
    ExpiredCaKey { end: OffsetDateTime },
    #[error("{}", no_ca_key(.paths))]
    NoCaKey { paths: Vec<String> },
    #[error("`{name}` {why}")]
    OnlyReadable { name: String, why: String },
    #[error("the entry of `{name}` in the inventory cannot be replaced")]
    EntryNotEditable { name: String, lines: String },
    #[error("another member answers at the address that `{name}` advertises")]
    OtherMemberAnswers { name: String },
    #[error("the member `{name}` has only addresses of its own host")]
    OnlyLocalAddresses { name: String },
    #[error("the etcd on `{ssh}` belongs to {name}")]
    OwnedByDistribution { ssh: String, name: String, tool: String },
    #[error("etcd-ha manages the member on `{ssh}` already")]
    ManagedAlready { ssh: String },
    #[error("the member on `{ssh}` has its data only inside its container")]
    DataInContainer { ssh: String },
    #[error("the member {name} cannot be stopped")]
    OldMemberOutOfReach { name: String },
    #[error("a snapshot cannot move {keys}")]
    V2KeysWouldStay { keys: String },
    #[error("the members belong to the cluster {other}, and the inventory has adopted {adopted}")]
    OtherClusterAdopted { other: ClusterId, adopted: ClusterId },
    #[error("`{path}` on `{host}` has expired, so its member could not join again")]
    ExpiredCertificate { path: String, host: String },
    #[error(
        "etcd-ha's unit would give the folder of the log on `{host}` to the member, and \
                 {other_file} with it"
    )]
    SharedLogFolder { host: String, other_file: String },
    #[error("`{host}` has systemd {version}, and etcd-ha manages members only with {OLDEST_SYSTEMD} or newer")]
    OldSystemd { host: String, version: u32 },
    #[error("a takeover restarts the members, and two members cannot spare one")]
    TwoMembers,
    #[error("`{host}` did not answer at the adoption, so the inventory only guesses its options")]
    NotRead { host: String, adopt_command: String },
    #[error("the drop-in `{path}` on `{name}` would change etcd-ha's unit, too")]
    SharedDropIn { path: String, name: String, own: String },
    #[error("{hazard}")]
    UnsafeStart { hazard: StartHazard },
}

impl From<AdoptionObstacle> for Refusal {
    fn from(obstacle: AdoptionObstacle) -> Self {
        let refusal = Self::of(Cause::AdoptionObstacle(obstacle.clone().into()));
        match obstacle {
            AdoptionObstacle::OfKubeadm(work) => refusal.text(Also, work.describe_way()),
            AdoptionObstacle::PodsOfOtherCluster { adopt_command } => refusal.text(
                Also,
                format!("after a restore by hand, `{adopt_command}` updates the inventory; if the data was lost, restore a backup"),
            ),
            AdoptionObstacle::NoVersion => refusal.text(Also, "stop the unit of one member, and put its program back"),
            AdoptionObstacle::NoCaCertificate => {
                refusal.text(Also, "put it back on one of them; if that host has lost its data, stop its unit first")
            }
            AdoptionObstacle::TlsDiffers { .. } => {
                refusal.text(Also, "give all members the same schemes and the same `client-cert-auth` first")
            }
            AdoptionObstacle::ExpiredCaKey { .. } => refusal
                .text(Also, "adopt the cluster without `--take-ca-key`; `etcd-ha explain` then leads to a new CA"),
            AdoptionObstacle::NoCaKey { .. } => refusal.text(
                Also,
                "`--take-ca-key=PATH` names another file on the hosts; the cluster can be adopted \
                 without the key",
            ),
            AdoptionObstacle::OnlyReadable { name, .. } => {
                refusal.command(Command::Remove(name), " takes it out of the cluster")
            }
            AdoptionObstacle::EntryNotEditable { lines, .. } => {
                refusal.text(Also, format!("write it by hand:\n{lines}"))
            }
            AdoptionObstacle::OtherMemberAnswers { .. } => {
                refusal.text(Also, "its `advertise-client-urls` has to lead to itself")
            }
            AdoptionObstacle::OldSystemd { .. } => refusal.text(Also, WAY_FROM_OLD_SYSTEMD),
            AdoptionObstacle::OnlyLocalAddresses { .. } => refusal.text(Also, "etcd-ha manages one member per host"),
            AdoptionObstacle::OwnedByDistribution { tool, .. } => refusal.text(Also, format!("use {tool} for it")),
            AdoptionObstacle::ManagedAlready { .. } => {
                refusal.text(Also, "use the inventory and the PKI folder with which it was deployed")
            }
            AdoptionObstacle::DataInContainer { .. } => refusal.text(Also, "give the container a volume for it"),
            AdoptionObstacle::OldMemberOutOfReach { .. } => refusal.text(
                Also,
                "the inventory has to have exactly the members of the cluster, and each host has to answer",
            ),
            AdoptionObstacle::V2KeysWouldStay { .. } => refusal.text(
                Also,
                "move their clients to the v3 API and delete `enable-v2` from the inventory; or upgrade \
                 to 3.3 by hand, which keeps them",
            ),
            AdoptionObstacle::OtherClusterAdopted { .. } => {
                refusal.text(Also, "move the inventory and its PKI folder away, and run `etcd-ha adopt` again")
            }
            AdoptionObstacle::ExpiredCertificate { .. } => refusal.text(
                Also,
                "restart no member: they live on their open connections. `etcd-ha explain` says how to \
                 get new certificates",
            ),
            AdoptionObstacle::SharedLogFolder { .. } => refusal.text(
                Also,
                "in the inventory's `log-outputs`, name a folder of its own below /var/log, or delete \
                 that setting",
            ),
            AdoptionObstacle::UnsafeStart { hazard } => refusal.text(Also, hazard.describe_correction()),
            AdoptionObstacle::TwoMembers => refusal.text(
                Also,
                "`--take-over --allow-outage` restarts them nevertheless, and no client is served for \
                 some seconds each time",
            ),
            AdoptionObstacle::NotRead { adopt_command, .. } => {
                refusal.text(Also, format!("`{adopt_command}` reads it, and completes the inventory"))
            }
            AdoptionObstacle::SharedDropIn { own, .. } => refusal.text(
                Also,
                format!(
                    "move it to `{own}` and run `systemctl daemon-reload` there; the takeover then keeps it \
                 for a rollback"
                ),
            ),
        }
    }
}

fn no_ca_key(paths: &[String]) -> String {
    match paths {
        [] => "the cluster has no CA".to_owned(),
        paths => format!("no host has an unencrypted key of a valid CA of the cluster in `{}`", paths.join("` or `")),
    }
}
