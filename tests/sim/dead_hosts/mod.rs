//! A dead host blocks only what needs it: plays the table of commands, and the replacements beside absent hosts.

mod replacements;
mod table;

use self::table::{Expected, Row, TABLE};
use crate::command::Command;
use crate::fault::Fault;
use crate::host_files::{MAX_HOSTS, Variant, inventory_text, name, place_of_name};
use crate::machine::Time;
use crate::previews::find_fresh_host;
use crate::random::Random;
use crate::runner::Runner;
use crate::sequence::{Sequence, take_backup};
use crate::site::Site;
use crate::style::{STYLES, Style};
use crate::user::Operator;
use common::error::ExitStatus;
use diagnosis::command::Command as Printed;
use operations::CertificateAction;
use std::cell::RefCell;

/// The simulated milliseconds in which the members notice a fault, and elect a leader.
const SETTLING_TIME: Time = 10_000;
/// A run that takes fewer simulated milliseconds has waited for nothing.
const NO_WAIT: Time = 2000;

/// Returns a site with a healthy cluster of this size and version, and with spare hosts.
fn deploy_cluster(runner: &Runner, size: usize, version: &str) -> Site {
    let mut site = Site::new(MAX_HOSTS, Random::new(1));
    site.inventory = inventory_text(size, Variant::Base).replace("3.5.30", version);
    runner.on_site(site.clone(), Style::Yes, async |sequence| {
        sequence.succeed(&Command::Deploy { prune: false }).await;
        site = sequence.site.borrow().clone();
    });
    site.trace = Some(String::new());
    site
}

/// Plays a history on copies of the site: with `--yes`, at a terminal, and after a dry run. Fails with the violation and the trace.
fn play_on_copies(runner: &Runner, site: &Site, play: impl AsyncFn(&Sequence<'_>)) -> Result<(), String> {
    for style in STYLES {
        let (violation, trace) = runner.on_site(site.clone(), style, async |sequence| {
            // The clock begins anew, so this also has to cover the time of the deploy.
            sequence.pause(SETTLING_TIME).await;
            play(sequence).await;
        });
        if let Some(violation) = violation {
            return Err(format!("{style:?}: {}\n{trace}", violation.what));
        }
    }
    Ok(())
}

/// Begins faults that do not end by themselves.
async fn start_lasting_faults(sequence: &Sequence<'_>, faults: impl IntoIterator<Item = Fault>) {
    for fault in faults {
        sequence.site.borrow_mut().start_fault(fault);
    }
    sequence.site.borrow_mut().no_more_faults();
    sequence.pause(SETTLING_TIME).await;
}

/// Fails the history unless the condition holds.
fn require(sequence: &Sequence<'_>, holds: bool, otherwise: &str) {
    const ADVICE_WORKS: u8 = 13;
    if !holds {
        sequence.site.borrow_mut().invariants.report(ADVICE_WORKS, otherwise.to_owned());
    }
}

/// Runs the command, and requires this exit status.
async fn run_expecting(sequence: &Sequence<'_>, command: &Command, expected: ExitStatus) {
    let exit = sequence.run(command, true).await;
    require(sequence, exit == Some(expected), &format!("{command:?} ends with {exit:?}, not {expected:?}"));
}

/// Reads the arguments of a command, and fills in its placeholders: a spare host for `NAME=ADDRESS`, and the dead hosts for `DEAD`.
fn read_command(sequence: &Sequence<'_>, line: &str) -> Command {
    let mut dead_hosts = sequence.hosts();
    dead_hosts.retain(|place| !sequence.site.borrow().machines[*place].up);
    let dead_names: Vec<String> = dead_hosts.into_iter().map(name).collect();
    let line = line.replace("DEAD", &dead_names.join(","));
    let mut words: Vec<&str> = line.split(' ').collect();
    match words[..] {
        ["replace", old, "--with", _] => {
            let host = place_of_name(old);
            Command::Replace { host, with: find_fresh_host(sequence) }
        }
        ["backup", "put-back"] | ["undelete"] => Command::PutBack,
        ["start"] => Command::Playbook("start"),
        ["restart"] | ["playbook", "run", "restart"] => Command::Playbook("restart"),
        ["reboot", "--all"] => Command::Playbook("reboot-all"),
        ["drill"] => Command::Playbook("drill"),
        ["certs", "renew"] => Command::Certificates(CertificateAction::Renew { ca: false }),
        ["certs", "revoke", client] => Command::Certificates(CertificateAction::Revoke(client.parse().unwrap())),
        ["certs", "rotate-ca"] => Command::Certificates(CertificateAction::Rotate),
        _ => {
            words.splice(1..1, ["-i", "prod.yaml"]);
            Command::read(&words.join(" "))
        }
    }
}

/// Runs the command on a copy of the site, and returns the first typed command that its failures advise.
async fn find_advised_step(sequence: &Sequence<'_>, command: &Command) -> Option<Printed> {
    let twin = sequence.twin();
    let hosts = twin.hosts();
    let request = command.request(twin.runner.cache.parsed(&twin.site.borrow().inventory), 0);
    let user = Operator {
        site: &twin.site,
        command,
        hosts: &hosts,
        agrees: true,
        style: Style::Yes,
        seen: RefCell::default(),
    };
    let outcome = twin.runner.execute(&twin.site, &request, Variant::Base, &user, &twin.shared).await?.ok()?;
    outcome.run.failures.iter().find_map(|failure| failure.source.refusal()?.commands().next().cloned())
}

/// Requires that the command is refused at once, and runs the step that it advises.
async fn follow_refusal(sequence: &Sequence<'_>, line: &str, exit: ExitStatus, step_name: &str) {
    let command = read_command(sequence, line);
    let started = sequence.shared.clock.now();
    run_expecting(sequence, &command, exit).await;
    require(sequence, sequence.shared.clock.now() - started < NO_WAIT, "it waited before it was refused");
    let script_steps = sequence.site.borrow().controller.steps;
    require(sequence, script_steps == 0, "it changed a host before it was refused");

    let Some(step) = find_advised_step(sequence, &command).await else {
        return require(sequence, false, "it advises no command");
    };
    require(sequence, step.words().0 == step_name, &format!("it advises `{step}`"));
    run_expecting(sequence, &read_command(sequence, &step.to_string()), ExitStatus::Done).await;
}

/// Switches off as many hosts as the cluster tolerates, and checks one row of the table.
async fn play_row(sequence: &Sequence<'_>, row: &Row) {
    let hosts = sequence.hosts();
    take_backup(&mut sequence.site.borrow_mut(), &hosts);
    if row.line == "rollback" {
        sequence.site.borrow_mut().inventory = inventory_text(hosts.len(), Variant::Setting);
        sequence.succeed(&Command::Deploy { prune: false }).await;
    }
    start_lasting_faults(sequence, (0..hosts.len() / 2).map(Fault::PowerOff)).await;
    let command = read_command(sequence, row.line);
    match row.expected {
        Expected::Works => run_expecting(sequence, &command, ExitStatus::Done).await,
        Expected::Partial(exit) => {
            let started = sequence.shared.clock.now();
            run_expecting(sequence, &command, exit).await;
            require(sequence, sequence.shared.clock.now() - started < NO_WAIT, "it waited for a dead host");
        }
        Expected::Blocked(exit, step_name) => follow_refusal(sequence, row.line, exit, step_name).await,
    }
}

/// Plays all rows on a cluster of this size, and reports every row that fails.
fn play_table(size: usize) {
    let runner = Runner::new();
    let site = deploy_cluster(&runner, size, "3.5.30");
    let mut failures = Vec::new();
    for row in TABLE {
        if let Err(failure) = play_on_copies(&runner, &site, async |sequence| play_row(sequence, row).await) {
            failures.push(format!("ROW `{}`: {failure}", row.line));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn with_one_of_three_each_command_works_or_names_the_first_step() {
    play_table(3);
}

#[test]
fn with_two_of_five_each_command_works_or_names_the_first_step() {
    play_table(5);
}
