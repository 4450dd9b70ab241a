//! The request behind each command that advice can print.

use super::stand_ins::name_fresh_host;
use crate::planner::evidence::Halt;
use crate::playbook::Playbook;
use crate::request::{CertificateAction, Data, Intent, Request, TakeOver};
use backup::LATEST;
use common::error::ExitStatus;
use diagnosis::command::{Command, Source};
use hosts::fleet::TaskError;
use model::cluster::space;
use model::desired::upgrade::Choice;
use model::inventory::Inventory;
use std::sync::Arc;

/// The request that the command line makes of a printed command with `--dry-run`.
pub(super) fn request_for(command: &Command, inventory: &Inventory) -> Result<Request, Halt> {
    let taking_over =
        |command: &Command| Ok(Request { take_over: TakeOver::Rolling, ..request_for(command, inventory)? });
    let mut inventory = inventory.clone();
    let mut limit = Vec::new();
    let deploy = |prune| -> Result<Intent, Halt> {
        Ok(Intent::Deploy { playbook: Playbook::built_in("deploy")?, upgrade: Choice::default(), prune })
    };
    let intent = match command.clone() {
        Command::Deploy(hosts) => {
            limit = hosts;
            deploy(false)?
        }
        Command::DeployWithQuota(bytes) => {
            for host in &mut inventory.hosts {
                host.settings.insert(space::OPTION.to_owned(), bytes.to_string());
            }
            deploy(false)?
        }
        Command::Prune => deploy(true)?,
        Command::TakeOver => return taking_over(&Command::DEPLOY),
        Command::TakingOver(command) => return taking_over(&command),
        Command::UpgradeAtOnce(version) => {
            return Ok(Request {
                take_over: TakeOver::WithOutage,
                ..request_for(&Command::Upgrade(version), &inventory)?
            });
        }
        Command::Upgrade(version) | Command::Downgrade(version) => {
            inventory = inventory.at(version);
            let upgrade =
                Choice { is_requested: true, downgrade: matches!(command, Command::Downgrade(_)), ..Choice::default() };
            Intent::Deploy { playbook: Playbook::built_in("deploy")?, upgrade, prune: false }
        }
        Command::Start(hosts) => {
            limit = hosts;
            Intent::Playbook(Playbook::built_in("start")?)
        }
        Command::Stop(hosts) => {
            limit = hosts;
            Intent::Stop
        }
        Command::Restart(hosts) => {
            limit = hosts;
            Intent::Playbook(Playbook::built_in("restart")?)
        }
        Command::ReplaceWithNew(host) => Intent::Replace { host, with: Some(name_fresh_host(&inventory)) },
        Command::RebootAll => Intent::Playbook(Playbook::built_in("reboot-all")?),
        Command::Destroy => Intent::Destroy { data: false },
        Command::DiscardOld => Intent::Restore { data: Data::Current, without: Vec::new() },
        Command::RenewCa => Intent::Certificates { action: CertificateAction::Renew { ca: true }, allow_outage: true },
        Command::Supersede => Intent::Certificates { action: CertificateAction::Supersede, allow_outage: false },
        Command::Repair => Intent::Repair,
        Command::Maintain => Intent::Maintain,
        Command::Rollback => Intent::Rollback { last_applied: false },
        Command::RollbackLastApplied => Intent::Rollback { last_applied: true },
        Command::Remove(host) | Command::RemoveDiscarding(host) => {
            let host = host.parse().map_err(|problem: String| TaskError::problem(ExitStatus::Usage, problem, ""))?;
            Intent::Remove { host, forget: false }
        }
        Command::Replace(host) | Command::ReplaceDiscarding(host) => {
            limit.push(host.clone());
            Intent::Replace { host, with: None }
        }
        Command::Restore(source, without) => Intent::Restore {
            data: data_of_source(source),
            without: inventory.hosts.extract_if(.., |host| without.contains(&host.name)).collect(),
        },
        Command::Rotate(stage) => {
            let action = match stage {
                pki::Stage::Trust => CertificateAction::Rotate,
                pki::Stage::Abort => CertificateAction::Abort,
                _ => CertificateAction::Finish,
            };
            Intent::Certificates { action, allow_outage: false }
        }
        Command::NewCa { supersedes } => {
            let action = if supersedes { CertificateAction::Supersede } else { CertificateAction::Rotate };
            Intent::Certificates { action, allow_outage: true }
        }
    };
    Ok(Request {
        inventory: Arc::new(inventory),
        limit,
        intent,
        take_over: TakeOver::No,
        cuts_off_clients: false,
        may_disable_auth: false,
        new_cluster: false,
        discards_writes: matches!(command, Command::ReplaceDiscarding(_) | Command::RemoveDiscarding(_)),
        as_inventory: false,
        keeps_backup_users: false,
        discards_v2_keys: false,
        dry_run: true,
        nonce: 0,
    })
}

fn data_of_source(source: Source) -> Data {
    let backup = |name, again| Data::Backup { name, again, other_cluster: false };
    match source {
        Source::Latest => backup(Some(LATEST.to_owned()), true),
        Source::Backup(name) => backup(Some(name), false),
        Source::BackupAgain(name) => backup(Some(name), true),
        Source::File { again } => backup(Some("FILE".to_owned()), again),
        Source::Interrupted => backup(None, false),
        Source::Before => Data::Before { allow_outage: false },
        Source::Survivor(from) => Data::Survivor { from },
    }
}
