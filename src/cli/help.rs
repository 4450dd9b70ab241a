//! `etcd-ha help`

use crate::cli::command_path::CommandPath;
use crate::cli::context::{Context, print_clap};
use crate::cli::failure::usage;
use crate::cli::tips::for_command;
use crate::cli::topics;
use clap::{Args, Command};
use common::error::{Error, ExitStatus};
use common::words::{nearest, quoted};

/// Explain a subcommand, or one of: all, recovery, inventory, playbook, exit-codes, environment.
#[derive(Debug, Args)]
pub(super) struct Help {
    /// A topic (all, recovery, inventory, playbook, exit-codes, environment) or the words of a subcommand.
    #[arg(value_name = "TOPIC")]
    topic: Vec<String>,
}

/// Finds a subcommand by its words. `topics` are other names that the first word could mean.
pub(super) fn find<'a>(root: &'a Command, words: &[String], topics: &[&str]) -> Result<&'a Command, Error> {
    let mut command = root;
    for (depth, word) in words.iter().enumerate() {
        let topics = if depth == 0 { topics } else { &[] };
        command = command.find_subcommand(word).ok_or_else(|| {
            let what = if topics.is_empty() { "subcommand" } else { "subcommand and no topic" };
            // The words before the unknown one.
            let parent = words[..depth].join(" ");
            let of = if parent.is_empty() { String::new() } else { format!(" of `{parent}`") };
            let names = command.get_subcommands().map(Command::get_name).chain(topics.iter().copied());
            let hint = match nearest(word, names) {
                Some(similar) => format!("did you mean `{similar}`?"),
                None if parent.is_empty() => {
                    format!("the topics are {}; `etcd-ha help all` lists the subcommands", topics::NAMES.join(", "))
                }
                None => format!("`etcd-ha {parent} --help` lists them"),
            };
            let after_next = words.get(depth + 1).cloned();
            let path = CommandPath { command, words: parent, next: Some(word.clone()), after_next, args: Vec::new() };
            let hint = for_command(&path).unwrap_or(hint);
            usage(format!("there is no {what} {}{of}", quoted(word)), hint)
        })?;
    }
    Ok(command)
}

impl Help {
    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        if let [topic] = &self.topic[..] {
            let columns = context.around.columns.map_or(80, usize::from).clamp(40, 80);
            if let Some(text) = topics::text(topic, columns, context.global.detail()) {
                context.output.out(&text)?;
                return Ok(ExitStatus::Done);
            }
        }
        let parser = (context.parser)();
        find(&parser, &self.topic, &topics::NAMES)?;
        let words = std::iter::once("etcd-ha").chain(self.topic.iter().map(String::as_str)).chain(["--help"]);
        // clap reports `--help` as an error that has the text.
        Ok(match parser.try_get_matches_from(words) {
            Err(text) => print_clap(&text, &context.around, &context.output),
            Ok(_) => ExitStatus::Done,
        })
    }
}
