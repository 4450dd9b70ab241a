//! How a run reaches its hosts.

use crate::fleet::Purpose;
use crate::fleet::connections::silence::Silence;
use crate::fleet::controller::passwords::OwnPasswordCache;
use crate::host::Password;
use model::cluster::SnapshotPlace;
use model::history::Invocation;
use model::host::RunName;
use pki::PassphraseProvider;
use ssh::{Bandwidth, Connector, Credentials};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Options from the command line.
#[derive(Debug, Clone)]
pub struct FleetOptions {
    /// The cache folder for release archives on the controller.
    pub cache: PathBuf,
    /// Whether the controller connects to members directly instead of through SSH.
    pub direct: bool,
    /// Whether a member's own certificate stands in for an admin certificate that is lost. Without this, it does so only if
    /// its host has this cluster's name.
    pub may_borrow: bool,
    /// Whether the members are called without a login if `auth.password` cannot be read.
    pub may_lack_password: bool,
    pub own_password: OwnPasswordCache,
    /// Whether the PKI folder must not be written.
    pub frozen_pki: bool,
    pub purpose: Purpose,
    /// The only hosts for which a deploy issues certificates; empty means all.
    pub deploy_limit: Vec<String>,
    /// The timeout of a call to a member.
    pub call_limit: Duration,
    /// How long a member may take to become healthy.
    pub health_timeout: Duration,
    /// The folder for snapshots on the controller.
    pub snapshots: SnapshotPlace,
    /// The password for sudo or doas on the hosts.
    pub become_password: Option<Arc<Password>>,
    /// Connects to the hosts, so the command line must not get it.
    pub connector: Connector,
    pub silence: Silence,
    /// The maximum number of hosts that are connected to or observed at once.
    pub forks: usize,
    /// This run's name in the hosts' logs.
    pub run: Option<RunName>,
    /// How the user has started this run, for the hosts' logs.
    pub invocation: Invocation,
    /// Whether a deploy may take back the values of a later inventory.
    pub may_revert: bool,
    /// Whether the run creates a cluster if the hosts have none.
    pub may_create_cluster: bool,
    /// The bandwidth limit for all uploads together.
    pub bandwidth: Option<Bandwidth>,
    /// Provides the CA key's passphrase.
    pub passphrase_provider: Option<Arc<dyn PassphraseProvider>>,
}

impl FleetOptions {
    /// Options for hosts that are only queried. `call_limit` is also the time in which a member has to be healthy.
    #[must_use]
    pub fn new(
        credentials: Credentials,
        become_password: Option<Arc<Password>>,
        call_limit: Duration,
        forks: usize,
    ) -> Self {
        let connector = Connector::new(credentials);
        Self {
            cache: release::default_cache_dir().unwrap_or_else(|| std::env::temp_dir().join("etcd-ha-cache")),
            direct: false,
            may_borrow: false,
            may_lack_password: false,
            own_password: OwnPasswordCache::default(),
            frozen_pki: false,
            purpose: Purpose::Use,
            deploy_limit: Vec::new(),
            call_limit,
            health_timeout: call_limit,
            snapshots: SnapshotPlace::Unwanted,
            become_password,
            silence: Silence::new(connector.clone()),
            connector,
            forks,
            run: None,
            invocation: Invocation::default(),
            may_revert: false,
            may_create_cluster: false,
            bandwidth: None,
            passphrase_provider: None,
        }
    }
}
