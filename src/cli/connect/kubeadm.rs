//! `etcd-ha connect kubeadm`

use crate::cli::connect::client::Connecting;
use crate::cli::connect::{declared, role};
use crate::cli::context::Context;
use crate::cli::flags::ca_passphrase::CaPassphrase;
use crate::cli::flags::change::ChangeFlags;
use crate::cli::query::Query;
use crate::cli::terminal::confirm::declined;
use crate::cli::user_name::check_user;
use clap::Args;
use common::error::{Error, ExitStatus};
use etcd::api::MemberUrl;
use etcd_ha::clients::kubeadm::{configuration, warnings};
use etcd_ha::clients::users::{Rights, User};
use model::inventory::ClientKind;
use pki::ClientName;

/// Print the configuration with which kubeadm uses the cluster for Kubernetes.
#[derive(Debug, Args)]
#[command(after_help = "Use:
  etcd-ha connect kubeadm --control-plane-endpoint HOST:6443 >cluster.yaml
  kubeadm init --config cluster.yaml --upload-certs

kubeadm does not renew this certificate: `etcd-ha status` warns before it expires.")]
pub(super) struct Kubeadm {
    #[command(flatten)]
    query: Query,
    /// The client certificate of the API servers. It is issued if there is none.
    #[arg(long, default_value = "apiserver-etcd-client")]
    name: ClientName,
    /// The load balancer in front of the API servers, as HOST or HOST:PORT. Without one, no other control-plane node can join.
    #[arg(long, value_name = "HOST", value_parser = host_and_port)]
    control_plane_endpoint: Option<String>,
    /// Also create a user for it, so that authentication can be enabled in etcd. API servers need all rights.
    #[arg(long)]
    role: bool,
    #[command(flatten)]
    passphrase: CaPassphrase,
    #[command(flatten)]
    change: ChangeFlags,
}

fn host_and_port(text: &str) -> Result<String, &'static str> {
    let has_port = text.rsplit_once(':').is_some_and(|(_, port)| !port.ends_with(']'));
    let url = format!("https://{text}{}", if has_port { "" } else { ":6443" });
    let is_plain = text.chars().all(|c| c.is_ascii_alphanumeric() || "-.:[]".contains(c));
    if is_plain && url.parse::<MemberUrl>().is_ok() {
        Ok(text.to_owned())
    } else {
        Err("expected a name or an address, with or without a port")
    }
}

impl Kubeadm {
    pub(super) fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let inventory = self.query.target.load()?;
        let connecting = Connecting::begin(&context, &inventory, self.query, &self.name, "kubeadm", self.change)?;
        if let Some(client) = declared::find_of_kind(&connecting, &self.name, ClientKind::Kubernetes)? {
            declared::ensure_certificate(&connecting, &self.name, client, &self.passphrase)?;
        } else if !self.role {
            connecting.certificate(None, &self.passphrase)?;
        } else {
            let common_name = connecting.certificate(None, &self.passphrase)?;
            check_user(&inventory, &common_name)?;
            let user = User { name: common_name, login: None, rights: Rights::All };
            if role::create(&connecting, user)?.is_break() {
                return Ok(declined(&context.output));
            }
        }
        let configuration = configuration(&inventory, &self.name, self.control_plane_endpoint.as_deref());
        connecting.print_configuration(Some(&configuration))?;
        if self.control_plane_endpoint.is_none() {
            context.output.warn("for more than one control-plane node, add `--control-plane-endpoint HOST:PORT`");
        }
        for warning in warnings(&inventory) {
            context.output.warn(&warning);
        }
        connecting.finish()
    }
}
