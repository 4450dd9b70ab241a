//! What the turns of a rolling play share.

use crate::playbook::{Hooks, NamedTask};
use crate::tasks::HostTaskKind;
use model::inventory::Host;

/// The hosts, tasks and hooks of a rolling play.
#[derive(Clone, Copy)]
pub(super) struct RollingPlay<'p, 'h> {
    pub hosts: &'p [&'h Host],
    pub tasks: &'p [NamedTask<HostTaskKind>],
    pub hooks: &'p Hooks,
}
