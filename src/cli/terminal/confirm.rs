//! Questions that the user has to agree to.

use crate::cli::context::Context;
use crate::cli::failure::usage;
use crate::cli::terminal::ask;
use crate::cli::terminal::interrupt::unless_stopped;
use crate::cli::terminal::redirected::{show_plan, show_question};
use common::error::{Error, ExitStatus};
use common::words::quoted;
use model::inventory::{Confirm, Inventory};
use operations::engine::{Ask, Between};
use report::{Output, Reporter};
use std::io::IsTerminal as _;
use tokio::sync::watch;

pub(crate) const CONTINUE: &str = "Continue? [y/N] ";

/// Checks that a user can answer; `instead` says what to do without a terminal.
pub(crate) fn require_terminal(context: &Context, confirm: Confirm, what: &str, instead: &str) -> Result<(), Error> {
    if context.can_confirm(confirm) {
        return Ok(());
    }
    let lack = if std::io::stdin().is_terminal() { "stderr is redirected" } else { "there is none" };
    Err(usage(format!("`{what}` asks on the terminal, and {lack}"), instead))
}

/// Checks that `flag` has the cluster's name or, if it is not given, that a user can type the name.
pub(crate) fn require_name(
    context: &Context,
    what: &str,
    flag: &str,
    given: Option<&str>,
    yes: bool,
    inventory: &Inventory,
) -> Result<(), Error> {
    let cluster = &inventory.cluster;
    match given {
        None if yes => Err(usage(
            format!("`--yes` does not replace `{flag}`, since `{what}` can lose data"),
            format!("confirm with the cluster's name: `{flag} NAME`"),
        )),
        None => {
            let instead = format!("without a terminal, use `{flag} NAME`; `--dry-run` shows what would happen");
            require_terminal(context, inventory.confirm, what, &instead)
        }
        Some(name) if name == cluster => Ok(()),
        Some(name) => {
            let (name, cluster) = (quoted(name), quoted(cluster));
            let problem =
                format!("`{flag}` says {name}, and the cluster of this inventory is {cluster}; nothing was changed");
            Err(usage(problem, "is it the right inventory?"))
        }
    }
}

/// Has the user type the cluster's name before all its members stop. Returns false for any other answer.
pub(crate) fn confirm_stop(context: &Context, inventory: &mut Inventory) -> Result<bool, Error> {
    let members = inventory.hosts.len();
    let cluster = &inventory.cluster.clone();
    let effect = format!(
        "This stops all {members} members of cluster {cluster}. No client can read or write until `etcd-ha start`."
    );
    let answer =
        ask_first(context, inventory, "stop", "without a terminal, use `--yes`", &name_question(&effect, cluster))?;
    Ok(answer.trim() == cluster)
}

/// Asks a question before a run begins, and returns the answer; `instead` says what to do without a terminal. The inventory's
/// warnings come first, and the run does not repeat them.
pub(crate) fn ask_first(
    context: &Context,
    inventory: &mut Inventory,
    what: &str,
    instead: &str,
    question: &str,
) -> Result<String, Error> {
    require_terminal(context, inventory.confirm, what, instead)?;
    inventory.warnings.drain(..).for_each(|warning| context.output.warn(&warning));
    show_question(&context.output, question);
    Ok(read_line().unwrap_or_default())
}

/// The question whose right answer is the cluster's name.
pub(crate) fn name_question(effect: &str, cluster: &str) -> String {
    format!("{effect}\nType the cluster's name, `{cluster}`, to continue: ")
}

/// Asks a question with the answers yes and no. Ctrl-C means no.
pub(crate) async fn confirm(output: &Output, question: &str, stop: watch::Receiver<bool>) -> bool {
    answer(output, question, stop).await.is_some_and(|answer| is_yes(&answer))
}

/// Asks a question and returns the answer; `None` after Ctrl-C, or if the input ends.
pub(crate) async fn answer(output: &Output, question: &str, stop: watch::Receiver<bool>) -> Option<String> {
    show_question(output, question);
    unless_stopped(stop, tokio::task::spawn_blocking(read_line)).await?.ok()?
}

/// Shows a plan and asks, outside of a run. The default answer is No.
pub(crate) async fn agrees_to(output: &Output, plan: &str) -> bool {
    show_plan(output, plan);
    show_question(output, CONTINUE);
    matches!(tokio::task::spawn_blocking(read_line).await, Ok(Some(answer)) if is_yes(&answer))
}

/// Says that the user has not agreed.
pub(crate) fn declined(output: &Output) -> ExitStatus {
    output.err("not confirmed; nothing was changed\n");
    ExitStatus::Interrupted
}

/// The engine's callback for `--pause`, which asks before the next member of a rolling play.
pub(crate) fn pause(output: Output, reporter: Reporter, stop: watch::Receiver<bool>) -> Box<Ask> {
    Box::new(move |between| {
        let (reporter, output, stop) = (reporter.clone(), output.clone(), stop.clone());
        Box::pin(async move {
            // That also prints the warnings that are held back.
            drop(reporter.hold());
            confirm(&output, &pause_question(&between), stop).await
        })
    })
}

fn pause_question(between: &Between) -> String {
    let Between { done, next, margin } = between;
    format!("{done} is done ({margin}). Go on with {next}? [y/N] ")
}

pub(crate) fn is_yes(answer: &str) -> bool {
    matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes")
}

/// Reads a line from stdin. Ctrl-D and a closed terminal are no answer, so they never choose the default.
fn read_line() -> Option<String> {
    let line = ask::terminal().and_then(ask::read_line).ok()??;
    Some(line.as_str().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::cluster::gate::Margin;

    #[test]
    fn recognizes_yes() {
        for (answer, expected) in
            [("y\n", true), ("Yes\n", true), (" y ", true), ("", false), ("\n", false), ("ja", false), ("n", false)]
        {
            assert_eq!(is_yes(answer), expected, "{answer:?}");
        }
    }

    #[test]
    fn pause_question_shows_the_margin() {
        let margin = Margin { voters: 3, healthy: 3 };
        let between = Between { done: "node01".into(), next: "node03".into(), margin };
        let expected = "node01 is done (3 voters, 3 healthy, 2 needed: 1 to spare). Go on with node03? [y/N] ";
        assert_eq!(pause_question(&between), expected);
    }
}
