//! `etcd-ha connect kubeadm`

use crate::cli::connect::client::client;
use crate::cli::connect::role;
use crate::cli::context::Context;
use crate::cli::flags::ca_passphrase::CaPassphrase;
use crate::cli::query::Query;
use crate::cli::user_name::check_user;
use clap::Args;
use common::error::{Error, ExitStatus};
use etcd::client::Rights;
use etcd_ha::clients::kubeadm::configuration;
use etcd_ha::clients::users::User;
use pki::ClientName;

/// Print the configuration with which kubeadm uses the cluster for Kubernetes.
#[derive(Debug, Args)]
#[command(after_help = "Use:
  etcd-ha connect kubeadm >cluster.yaml
  kubeadm init --config cluster.yaml --upload-certs

kubeadm does not renew this certificate: `etcd-ha status` warns before it expires.")]
pub(super) struct Kubeadm {
    #[command(flatten)]
    query: Query,
    /// The client certificate of the API servers. It is issued if there is none.
    #[arg(long, default_value = "apiserver-etcd-client")]
    name: ClientName,
    /// Also create a user for it, so that authentication can be enabled in etcd. API servers need all rights.
    #[arg(long)]
    role: bool,
    #[command(flatten)]
    passphrase: CaPassphrase,
}

impl Kubeadm {
    pub(super) fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let inventory = self.query.target.load()?;
        let common_name = client(&context, &inventory, &self.name, None, &self.passphrase)?;
        if self.role {
            check_user(&inventory, &common_name)?;
            let user = User { name: common_name, login: None, rights: Rights::All };
            role::create(&context, &inventory, self.query, user)?;
        }
        context.output.out(&configuration(&inventory, &self.name))?;
        Ok(ExitStatus::Done)
    }
}
