//! `etcd-ha ssh trust`
//!
//! The key of a jump host has to be known before the hosts behind it can be reached, so the keys are fetched in rounds.

mod shown;

use crate::cli::context::Context;
use crate::cli::failure::usage;
use crate::cli::flags::change::would;
use crate::cli::flags::common::select_hosts;
use crate::cli::flags::login::credentials;
use crate::cli::flags::target::{NoInventory, Target};
use crate::cli::ssh::new_host::{host_alone, host_at};
use crate::cli::terminal::confirm::confirm;
use crate::cli::terminal::interrupt;
use clap::Args;
use common::error::{self, Error, ExitStatus, Explain};
use model::inventory::{Host, Inventory, Place};
use query::{HostKeys, Machine};
use report::{Reporter, count};
use shown::Seen;
use ssh::{ErrorKind, SshError};
use std::collections::BTreeSet;
use tokio::sync::watch;

/// Fetch the hosts' SSH keys, show their fingerprints, and add them to the known hosts.
#[derive(Debug, Args)]
pub(crate) struct Trust {
    #[command(flatten)]
    target: Target,
    /// Names in the inventory, or addresses of other hosts. An address needs no inventory.
    #[arg(value_name = "HOST", value_delimiter = ',')]
    hosts: Vec<String>,
    /// Show the keys, without adding any.
    #[arg(long)]
    dry_run: bool,
    /// Add new keys without asking. Use this only if you know the fingerprints or trust the network.
    #[arg(short, long)]
    yes: bool,
    /// Fetch only the keys of these hosts and their jump hosts.
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    limit: Vec<String>,
}

/// The totals for all machines.
#[derive(Default)]
struct Tally {
    all: usize,
    good: usize,
    /// New keys that the user could not confirm.
    not_asked: usize,
    interrupted: bool,
    hints: BTreeSet<String>,
}

/// The SSH targets for backups, each as a host that has its SSH settings.
fn list_backup_servers(inventory: &Inventory) -> Vec<Host> {
    let mut servers: Vec<Host> = Vec::new();
    for backup_target in &inventory.backup.targets {
        if let Place::Ssh { target, .. } = &backup_target.place
            && let Some(template) = inventory.hosts.first()
            && !inventory.hosts.iter().chain(&servers).any(|known| known.ssh.address == target.address)
        {
            servers.push(Host { name: target.address.clone(), ssh: (**target).clone(), ..template.clone() });
        }
    }
    servers
}

impl Trust {
    fn selected(&self) -> Result<Vec<Host>, Error> {
        if self.hosts.is_empty() {
            let inventory = self.target.load()?;
            let mut hosts = select_hosts(&inventory, &self.limit)?;
            if self.limit.is_empty() {
                hosts.extend(list_backup_servers(&inventory));
            }
            return Ok(hosts);
        }
        if self.limit.is_empty() && matches!(self.target.path(), Err(NoInventory::Missing(_))) {
            return self.hosts.iter().map(|login| host_alone(login)).collect();
        }
        let inventory = self.target.load()?;
        let mut hosts = if self.limit.is_empty() { Vec::new() } else { select_hosts(&inventory, &self.limit)? };
        for word in &self.hosts {
            let name = inventory.resolve_host_name(word);
            hosts.push(inventory.host(&name).cloned().map_or_else(|| host_at(&inventory, word), Ok)?);
        }
        Ok(hosts)
    }

    pub(crate) fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let hosts = self.selected()?;
        // Jump hosts may ask for a password.
        let (credentials, asker) = credentials(&context, None, &Reporter::new(Vec::new()));
        let keys = HostKeys::new(credentials);
        let tally = interrupt::run(None, asker.as_deref(), |stop| self.rounds(&context, &keys, &hosts, stop))??;
        for hint in &tally.hints {
            context.output.err(&format!("\nhint: {hint}\n"));
        }
        if tally.interrupted {
            return Ok(ExitStatus::Interrupted);
        }
        if self.dry_run && tally.not_asked > 0 {
            would(&context, &format!("add {}", count(tally.not_asked, "host key")))?;
            return Ok(if tally.good + tally.not_asked == tally.all { ExitStatus::Done } else { ExitStatus::Failed });
        }
        if tally.not_asked > 0 {
            return Err(usage(
                format!("nothing was written: {} new, and there is no terminal for the question", are(tally.not_asked)),
                "compare the fingerprints with those that the hosts print at their first boot, on the provider's console. Then add \
                 `--yes`, or run the command in a terminal",
            ));
        }
        let whole = tally.good == tally.all;
        if !context.is_json() {
            let of = if whole { String::new() } else { format!("{} of ", tally.good) };
            context.output.err(&format!("{of}{} known\n", are(tally.all)));
        }
        Ok(if whole { ExitStatus::Done } else { ExitStatus::Failed })
    }

    async fn rounds(
        &self,
        context: &Context,
        keys: &HostKeys,
        hosts: &[Host],
        stop: watch::Receiver<bool>,
    ) -> Result<Tally, Error> {
        let (machines, mut lost) = keys.machines(hosts).await;
        let mut tally = Tally { all: machines.len() + lost.len(), ..Tally::default() };
        let last = machines.iter().map(|machine| machine.round).max().unwrap_or(0);
        for round in 0..=last {
            let now: Vec<&Machine> = machines.iter().filter(|machine| machine.round == round).collect();
            let Some(outcomes) = interrupt::unless_stopped(stop.clone(), keys.fetch(&now)).await else {
                return Ok(Tally { interrupted: true, ..tally });
            };
            let seen = now.iter().zip(outcomes).map(|(machine, outcome)| Seen {
                name: machine.name.clone(),
                jump: machine.jump,
                outcome,
                written: false,
            });
            let lost =
                lost.drain(..).map(|(name, error)| Seen { name, jump: false, outcome: Err(error), written: false });
            let mut seen: Vec<Seen> = seen.chain(lost).collect();
            self.round(context, keys, &now, &mut seen, &mut tally, &stop).await?;
        }
        Ok(tally)
    }

    /// Shows the keys, asks, and adds them to the known hosts. `seen` starts with the machines, in the same order.
    async fn round(
        &self,
        context: &Context,
        keys: &HostKeys,
        machines: &[&Machine],
        seen: &mut [Seen],
        tally: &mut Tally,
        stop: &watch::Receiver<bool>,
    ) -> Result<(), Error> {
        let text = !context.is_json();
        if text {
            context.output.out(&shown::as_table(seen, context.stdout_columns()))?;
        }
        let mut report_error = |seen: &Seen| {
            let Err(error) = &seen.outcome else { return };
            if text {
                context.output.err(&format!("error: host `{}`: {}\n", seen.name, error::line(error)));
                tally.hints.extend(hint(error));
            }
        };
        seen.iter().for_each(&mut report_error);
        let fresh = seen.iter().filter(|seen| seen.is_new()).count();
        // With JSON output, a program reads the list and cannot answer.
        let asks = text && context.is_interactive();
        if self.dry_run {
            tally.not_asked += fresh;
        } else if fresh > 0
            && (self.yes || (asks && confirm(&context.output, &build_question(seen), stop.clone()).await))
        {
            for (machine, seen) in machines.iter().zip(seen.iter_mut()).filter(|(_, seen)| seen.is_new()) {
                let Ok(found) = &mut seen.outcome else { continue };
                match keys.trust(machine, found) {
                    Ok(status) => (found.status, seen.written) = (status, true),
                    Err(error) => {
                        seen.outcome = Err(error);
                        report_error(seen);
                    }
                }
            }
        } else if !asks {
            tally.not_asked += fresh;
        }
        tally.interrupted |= *stop.borrow();
        tally.good += seen.iter().filter(|seen| seen.is_good()).count();
        if !text {
            context.output.out(&seen.iter().map(Seen::as_json).collect::<String>())?;
        }
        Ok(())
    }
}

/// The error's hint, unless it says to run this command.
fn hint(error: &SshError) -> Option<String> {
    let mut cause = error;
    while let ErrorKind::JumpHost(source) = &cause.kind {
        cause = source;
    }
    if matches!(cause.kind, ErrorKind::HostKeyUnknown { .. }) { None } else { error.hint() }
}

/// Builds the question whether to trust the new keys among `machines`, with a command to check each type of key.
fn build_question(machines: &[Seen]) -> String {
    let new_keys: Vec<_> = machines.iter().filter(|machine| machine.is_new()).filter_map(Seen::key).collect();
    let command_lines: BTreeSet<String> =
        new_keys.iter().map(|key| format!("  {}\n", key.fingerprint_command())).collect();
    format!(
        "To compare the fingerprints, run this on the hosts:\n{}Write {} down as known? [y/N] ",
        String::from_iter(command_lines),
        count(new_keys.len(), "new host key")
    )
}

/// The subject and verb of a message: `1 host key is`, `3 host keys are`.
fn are(keys: usize) -> String {
    format!("{} {}", count(keys, "host key"), if keys == 1 { "is" } else { "are" })
}
