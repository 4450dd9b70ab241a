//! Keeps private keys and etcd's data out of the log that sudo can write of a command's output.
//!
//! The script itself looks for that log before it prints a secret. That takes no round trip, and needs no earlier observation.

use super::connection::Connection;
use super::error::HostError;
use super::script::SUDO_LOG;
use model::inventory::Become;

/// The only line of a script that `refuse_logged_output` has ended.
pub(super) const REFUSED_LINE: &str = "etcd-ha-output-logged";
/// The exit status of a script that `refuse_logged_output` has ended.
pub(super) const REFUSED_STATUS: i64 = 93;

impl Connection {
    /// The beginning of a script that prints secrets.
    pub(super) fn output_guard(&self) -> String {
        if self.access().by == Become::Sudo { format!("{SUDO_LOG}refuse_logged_output\n") } else { String::new() }
    }

    /// The error of a script that has withheld its secrets. `what` is its purpose.
    pub(crate) fn output_logged(&self, what: &str) -> HostError {
        HostError::OutputLogged {
            host: self.host().to_owned(),
            user: self.session().user().to_owned(),
            what: what.to_owned(),
        }
    }
}
