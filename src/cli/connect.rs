//! `etcd-ha connect`: what a client needs to use the cluster.

mod all_keys;
mod any;
mod client;
mod declared;
mod kubeadm;
mod patroni;
mod prometheus;
mod role;
mod shell;
mod tunnel;

use crate::cli::context::Context;
use clap::{Args, Subcommand};
use common::error::{Error, ExitStatus};

/// Print what Kubernetes, Patroni, Prometheus or your shell needs.
#[derive(Debug, Args)]
pub(super) struct Connect {
    #[command(subcommand)]
    client: Client,
}

#[derive(Debug, Subcommand)]
enum Client {
    Shell(shell::Shell),
    Tunnel(tunnel::Tunnel),
    Kubeadm(kubeadm::Kubeadm),
    Patroni(patroni::Patroni),
    Prometheus(prometheus::Prometheus),
    #[command(name = "client")]
    Any(any::AnyClient),
}

impl Connect {
    pub(super) fn run(self, context: Context) -> Result<ExitStatus, Error> {
        match self.client {
            Client::Shell(shell) => shell.run(context),
            Client::Tunnel(tunnel) => tunnel.run(context),
            Client::Kubeadm(kubeadm) => kubeadm.run(context),
            Client::Patroni(patroni) => patroni.run(context),
            Client::Prometheus(prometheus) => prometheus.run(context),
            Client::Any(client) => client.run(context),
        }
    }
}
