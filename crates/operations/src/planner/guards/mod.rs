//! What several intents require before their passes may run.

pub(crate) mod adopted;
pub(crate) mod client_effects;
pub(crate) mod client_networks;
pub(crate) mod clients;
pub(crate) mod credentials;
pub(crate) mod edits;
pub(crate) mod found_certificates;
pub(super) mod gateway;
pub(crate) mod kubeadm;
pub(super) mod kubeadm_reset;
pub(super) mod old_systemd;
pub(crate) mod own_writes;
pub(super) mod unresolved_names;
