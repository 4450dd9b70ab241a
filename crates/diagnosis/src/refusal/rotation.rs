//! Why the members' certificates or their CA cannot be changed now.

use super::obstacles::deploy_first;
use super::steps::Joint::{Also, And, OrElse, Sentence};
use super::steps::Refusal;
use crate::cause::Cause;
use crate::command::Command;
use common::error::ExitStatus::Failed;
use pki::Stage;
use std::path::PathBuf;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", prefix = "rotation.")]
pub enum RotationObstacle {
    #[error("`{host}` has to move to the present host layout")]
    OldLayout { host: String },
    #[error("the inventory has another address for `{host}`")]
    AddressPending { host: String },
    #[error("no host has a member")]
    NoMembers,
    #[error("the members use no certificates")]
    NoCertificates,
    #[error("the members' certificates are managed elsewhere")]
    ExternalCertificates,
    #[error("host `{host}` could not be observed")]
    HostWouldMissChange { host: String, can_remove: bool },
    #[error("the inventory lacks the member `{name}`, which would not get the change")]
    OutsiderWouldMissChange { name: String },
    #[error("`etcd-ha restore --undo` would return to the old units, with the certificates that they accept")]
    UndoWouldTrustOld,
    #[error("the rotation is being aborted")]
    Aborting,
    #[error("the clients' new files are not written yet")]
    ClientFilesMissing,
    #[error("the members are changing to the new CA already")]
    Switching,
    #[error("the member on `{host}` has a certificate of the new CA already")]
    HasNewCertificate { host: String },
    /// `since` names the last change of the certificates that the folder lacks.
    #[error("the rotation that is under way in the PKI folder was aborted{since}")]
    RotationWasAborted { since: String },
    #[error("the member on `{host}` has finished the rotation that is under way in the PKI folder{since}")]
    RotationWasFinished { host: String, since: String },
    #[error("the member on `{host}` trusts another CA than the one in the PKI folder{since}")]
    OtherCa { host: String, since: String, folder: RightFolder },
    #[error("the PKI folder is missing or has no CA, but the member on `{host}` trusts one already{since}")]
    MissingCa { host: String, since: String, folder: Box<RightFolder> },
    #[error(
        "its last change was to the CA, the revoked certificates or the name that peers need, which a rollback does not undo"
    )]
    TrustChanged,
    #[error("another PKI folder has begun a rotation{since}")]
    OtherRotation { since: String },
}

impl From<RotationObstacle> for Refusal {
    fn from(obstacle: RotationObstacle) -> Self {
        let refusal = Self::of(Cause::RotationObstacle(obstacle.clone().into()));
        match obstacle {
            RotationObstacle::OldLayout { .. } | RotationObstacle::AddressPending { .. } => deploy_first(refusal),
            RotationObstacle::NoMembers => {
                refusal.command(Command::DEPLOY, " creates the cluster, with its certificates")
            }
            RotationObstacle::NoCertificates => {
                refusal.text(Also, "`tls: { clients: both }` and `etcd-ha deploy` add them")
            }
            RotationObstacle::ExternalCertificates => refusal
                .text(Also, "renew the files of `certificates`, and deploy")
                .run(Also, "after ", Command::Rotate(Stage::Trust), ", etcd-ha issues them"),
            RotationObstacle::HostWouldMissChange { host, can_remove } => {
                let refusal = refusal.with_exit(Failed).text(Also, "every member has to get the change");
                if can_remove {
                    refusal.run(
                        Also,
                        &format!("if `{host}` is gone permanently, run "),
                        Command::Remove(host),
                        " first",
                    )
                } else {
                    refusal.text(Also, format!("if `{host}` is gone permanently, `--allow-outage` goes on without it"))
                }
            }
            RotationObstacle::OutsiderWouldMissChange { .. } => {
                refusal.text(Also, "add its host to the inventory").run(OrElse, "remove it with ", Command::Prune, "")
            }
            RotationObstacle::UndoWouldTrustOld => refusal.run(Also, "give that up first: ", Command::DiscardOld, ""),
            RotationObstacle::Aborting => refusal.command(Command::Rotate(Stage::Abort), " completes that"),
            RotationObstacle::ClientFilesMissing => refusal.run(Also, "run ", Command::Rotate(Stage::Trust), " first"),
            RotationObstacle::Switching | RotationObstacle::HasNewCertificate { .. } => {
                refusal.run(Also, "go on with ", Command::Rotate(Stage::Switch), "")
            }
            RotationObstacle::RotationWasAborted { .. } => refusal
                .text(Also, "this folder is an older copy: use the current one")
                .run(OrElse, "end the rotation with ", Command::Rotate(Stage::Abort), ""),
            RotationObstacle::RotationWasFinished { .. } => refusal.text(
                Also,
                "this folder is an older copy: use the one that finished it or, if that is lost, move \
                     this one away, and run `etcd-ha certs rotate-ca`",
            ),
            RotationObstacle::OtherCa { folder, .. } => refusal.get_folder(folder),
            RotationObstacle::MissingCa { folder, .. } => refusal.get_folder(*folder),
            RotationObstacle::OtherRotation { .. } => refusal.get_folder(RightFolder::Rotating),
            RotationObstacle::TrustChanged => refusal
                .text(Also, "take other changes back in the inventory, and deploy")
                .command(Command::Rotate(Stage::Abort), " ends a rotation that is under way")
                .text(And, "`etcd-ha certs issue` gives a revoked client a new certificate"),
        }
    }
}

/// The PKI folder that has the members' CA.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RightFolder {
    /// One that has begun a rotation.
    Rotating,
    At(PathBuf),
    /// A later copy of this one.
    Newer,
    /// The one with which the cluster was created.
    Original,
}

impl Refusal {
    fn get_folder(self, folder: RightFolder) -> Self {
        match folder {
            RightFolder::Rotating => self
                .text(Also, "a rotation is under way: use the PKI folder that has begun it")
                .run(Sentence, "if that folder is lost, ", Command::Supersede, " begins one that takes its place"),
            RightFolder::At(path) => self.text(
                Also,
                format!("`{0}` has that CA: write `pki: {{ dir: {0} }}` into the inventory", path.display()),
            ),
            RightFolder::Newer => self.text(
                Also,
                "get the current PKI folder; if that is lost, move this one away, and run `etcd-ha \
                     certs rotate-ca`",
            ),
            RightFolder::Original => self
                .text(Also, "put back the PKI folder with which the cluster was created (`pki.dir`, `pki.ca_cert`)")
                .run(
                    Also,
                    "to change to another CA, or if the folder is lost, run ",
                    Command::Rotate(Stage::Trust),
                    "",
                ),
        }
    }
}
