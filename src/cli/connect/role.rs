//! `--role`: a user of a client's own in etcd, for the time when authentication is enabled.

use super::client::Connecting;
use crate::cli::pki_folder::{briefly, require_unfrozen};
use crate::cli::query::{Patience, Query};
use crate::cli::terminal::confirm::agrees_to;
use crate::cli::terminal::interrupt::unless_stopped;
use common::error::{Error, ExitStatus};
use common::words::quoted;
use etcd::rights::RoleChange;
use etcd_ha::clients::users::{self, Preview, Rights, User, without_user};
use hosts::fleet::TaskError;
use operations::require_known_version;
use query::Hosts;
use std::ops::ControlFlow;
use tokio::sync::watch;

/// Creates the user, and `root`. Prints what is left to do until authentication can be enabled. Breaks if the
/// question about a loss of rights is declined.
pub(super) fn create(connecting: &Connecting<'_>, user: User) -> Result<ControlFlow<()>, Error> {
    let (context, inventory, query) = (connecting.context, connecting.inventory, connecting.query.clone());
    require_known_version(&inventory.version)?;
    if let Some(declared) = inventory.users.find_client_with_user(&user.name) {
        return Err(super::declared::refuse_other_rights(declared));
    }
    if user.login.as_ref().is_some_and(|login| login.is_new) {
        require_unfrozen(context, inventory, &format!("keep the password of `{}`", user.name))?;
    }
    let rights = match &user.rights {
        Rights::All => "may do everything".to_owned(),
        Rights::Keys(prefix) => format!("may read and write the keys below {prefix}"),
    };
    if connecting.change.dry_run {
        preview_role(connecting, &user)?;
        context.output.err(&format!("would give etcd the user `{}`, who {rights}\n", user.name));
        return Ok(ControlFlow::Continue(()));
    }
    let mut done = format!("etcd has the user `{}`, who {rights}\n", user.name);
    if let Some(login) = &user.login {
        done +=
            &format!("wrote {}: the configuration with the password, and which files to copy\n", login.file.display());
    }
    let query = Query { command: Some("connect"), ..query };
    let users = query.ask(context, inventory.clone(), Patience::default(), async |hosts, stop| {
        create_if_agreed(connecting, &hosts, &user, stop).await
    })??;
    let Some(users) = users else { return Ok(ControlFlow::Break(())) };
    context.output.err(&done);
    print_next_steps(connecting, &users);
    Ok(ControlFlow::Continue(()))
}

/// Whether an earlier `connect` has created the user. `connect patroni` leaves a record without `--role`, too, but no password.
fn was_connected(connecting: &Connecting<'_>, user: &User) -> bool {
    match &user.login {
        Some(login) => !login.is_new,
        None => connecting.is_recorded,
    }
}

/// Returns the names of all users, or `None` if the question is declined. The question comes before the lock.
async fn create_if_agreed(
    connecting: &Connecting<'_>,
    hosts: &Hosts,
    user: &User,
    stop: watch::Receiver<bool>,
) -> Result<Option<Vec<String>>, Error> {
    let output = &connecting.context.output;
    let was_connected = was_connected(connecting, user);
    let mut agreed_losses = None;
    if connecting.change.asks(connecting.context, connecting.inventory) {
        let losses = users::preview(hosts, user, was_connected).await?.change.losses;
        let plan: String =
            losses.iter().map(|loss| format!("`{}` will lose the right to {loss}.\n", user.name)).collect();
        if !losses.is_empty() && unless_stopped(stop, agrees_to(output, &plan)).await != Some(true) {
            return Ok(None);
        }
        agreed_losses = Some(losses);
    }
    let review = |change: &RoleChange| {
        if agreed_losses.as_ref().is_some_and(|agreed| *agreed != change.losses) {
            let problem = format!("somebody has changed the role `{}` in the meantime", user.name);
            return Err(TaskError::problem(ExitStatus::Refused, problem, "run the same command again").into());
        }
        print_change(connecting, user, change);
        Ok(())
    };
    users::create(hosts, user, was_connected, review, |warning| output.warn(warning)).await.map(Some)
}

/// The dry run of the role's change. It also works without the members, with a warning.
fn preview_role(connecting: &Connecting<'_>, user: &User) -> Result<(), Error> {
    let preview = async |hosts: &Hosts| users::preview(hosts, user, was_connected(connecting, user)).await;
    let why = match briefly(connecting.context, connecting.query.clone(), connecting.inventory, preview) {
        Some(Ok(Preview { refusal: Some(refusal), .. })) => return Err(refusal.into()),
        Some(Ok(Preview { change, .. })) => {
            print_change(connecting, user, &change);
            return Ok(());
        }
        Some(Err(error)) => error.line(),
        None => "the hosts cannot be asked".to_owned(),
    };
    if user.rights != Rights::All {
        let warning = format!("cannot tell whether `{}` would lose an earlier prefix: {why}", user.name);
        connecting.context.output.warn(&warning);
    }
    Ok(())
}

fn print_change(connecting: &Connecting<'_>, user: &User, change: &RoleChange) {
    let output = &connecting.context.output;
    let loses = if connecting.change.dry_run { "would lose" } else { "loses" };
    for loss in &change.losses {
        output.warn(&format!("`{}` {loses} the right to {loss}", user.name));
    }
    for permission in &change.kept {
        output.err(&format!("`{}` keeps the right to {permission}\n", user.name));
    }
}

fn print_next_steps(connecting: &Connecting<'_>, users: &[String]) {
    let Connecting { context, inventory, .. } = connecting;
    let others = without_user(inventory, users);
    if !others.is_empty() {
        let names: Vec<_> = others.iter().map(|name| quoted(name)).collect();
        context.output.warn(&format!(
            "once authentication is enabled, clients with these certificates cannot use keys, since they have no user: {}",
            names.join(", ")
        ));
    }
    if !model::users::can_log_in(inventory) {
        context.output.err(
            "next: etcd-ha needs a password of its own, since the members ask for no certificate; add `auth: { user: root, password: \
             { file: FILE } }` to the inventory, and run the same command again\n",
        );
        return;
    }
    if inventory.users.is_declared() {
        context
            .output
            .err("next: configure the client; `auth: { enabled: true }` in the inventory enforces the rights\n");
        return;
    }
    context.output.err(&format!(
        "next: configure the clients; then, unless it is enabled already, enable authentication with \
         `etcd-ha etcdctl -i {} auth enable`\n",
        inventory.shell_path()
    ));
}
