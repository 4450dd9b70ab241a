//! `--all-keys`: accepts that a credential which is meant for a few keys opens all of them.

use super::client::Connecting;
use crate::cli::query::Patience;
use clap::Args;
use common::error::Error;
use diagnosis::refusal::{AuthEdit, ConnectionObstacle};
use etcd_ha::clients::users::is_auth_enabled;
use hosts::fleet::TaskError;

#[derive(Debug, Clone, Copy, Args)]
pub(super) struct AllKeys {
    /// Accept that the credential opens all keys as long as etcd's authentication is off.
    #[arg(long)]
    all_keys: bool,
}

impl AllKeys {
    /// Refuses to hand out a credential unless authentication limits it, or the user has decided otherwise.
    pub fn require_limit_or_consent(self, connecting: &Connecting<'_>) -> Result<(), Error> {
        let Connecting { context, inventory, .. } = *connecting;
        if self.all_keys || inventory.users.auth_enabled.is_some() {
            return Ok(());
        }
        // Authentication may have been turned on by hand.
        let answer =
            connecting
                .query
                .clone()
                .ask(context, inventory.clone(), Patience::default(), async |hosts, _| is_auth_enabled(&hosts).await)?;
        let doubt = match answer {
            Ok(true) => return Ok(()),
            Ok(false) => None,
            Err(error) => Some(error.line()),
        };
        let obstacle = ConnectionObstacle::CredentialOpensAllKeys {
            name: connecting.client.name.to_string(),
            doubt,
            edit: AuthEdit::of(inventory),
            is_for_metrics: connecting.client.kind == "prometheus",
        };
        Err(TaskError::refused(obstacle).into())
    }
}
