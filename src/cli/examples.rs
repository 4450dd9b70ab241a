//! The two examples with which the help of each subcommand starts.

use clap::Command;
use report::Style;

/// Two lines for each subcommand, before those of its own subcommands.
const EXAMPLES: &str = include_str!("examples.txt");

/// Adds the examples to all subcommands of the command with these words.
pub(super) fn with_examples(command: Command, words: &str) -> Command {
    command.mut_subcommands(|subcommand| {
        let words = format!("{words} {}", subcommand.get_name());
        let is_own =
            |line: &&str| line.strip_prefix(&words).is_some_and(|rest| rest.is_empty() || rest.starts_with(' '));
        // A group shows two different subcommands.
        let step = if subcommand.is_subcommand_required_set() { 2 } else { 1 };
        let lines: Vec<&str> = EXAMPLES.lines().filter(is_own).step_by(step).take(2).collect();
        let text = format!("{}\n  {}", Style::new(true).bold("Examples:"), lines.join("\n  "));
        with_examples(subcommand.before_help(text), &words)
    })
}
