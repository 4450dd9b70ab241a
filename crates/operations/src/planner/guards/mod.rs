//! What several intents require before their passes may run. A guard refuses or warns, and edits no pass.

pub(crate) mod adopted;
pub(crate) mod client_effects;
pub(crate) mod client_networks;
pub(crate) mod clients;
pub(crate) mod credentials;
pub(crate) mod edits;
pub(super) mod gateway;
pub(crate) mod kubeadm;
pub(super) mod old_systemd;
pub(crate) mod own_writes;
pub(super) mod unresolved_names;
