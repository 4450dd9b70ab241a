//! `etcd-ha completions`
//!
//! The printed script calls `etcd-ha` for every completion, with the name of the shell in an environment variable. The
//! program then prints candidates instead of running the command. This way, it can complete the inventory's host names.

use crate::cli::context::Context;
use crate::cli::failure::IoFailure;
use crate::cli::flags::target::Target;
use crate::cli::topics;
use clap::{Arg, Args, Command, ValueEnum};
use clap_complete::engine::{ArgValueCandidates, CompletionCandidate};
use clap_complete::env::Shells;
use common::error::{Error, ExitStatus};
use operations::playbook;
use report::Output;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

/// The environment variable that requests completions for a shell.
pub(super) const VARIABLE: &str = "ETCD_HA_COMPLETE";

const INSTALLATION: &str = "\
To enable completion in every new shell, add a line to the shell's start file:
  ~/.bashrc                   source <(etcd-ha completions bash)
  ~/.zshrc, after compinit    source <(etcd-ha completions zsh)
  ~/.config/fish/config.fish  etcd-ha completions fish | source
Host names come from the inventory that the command would use.";

/// Print the script with which a shell completes commands, flags and host names.
#[derive(Debug, Args)]
#[command(hide = true)]
#[command(after_help = INSTALLATION)]
pub(super) struct Completions {
    /// The shell.
    #[arg(value_enum)]
    shell: Shell,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Shell {
    Bash,
    Zsh,
    Fish,
}

impl Completions {
    pub(super) fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let name = match self.shell {
            Shell::Bash => "bash",
            Shell::Zsh => "zsh",
            Shell::Fish => "fish",
        };
        let mut script = Vec::new();
        if let Some(shell) = Shells::builtins().completer(name) {
            let failed = |source| IoFailure::new("cannot write the script", source);
            shell.write_registration(VARIABLE, "etcd-ha", "etcd-ha", "etcd-ha", &mut script).map_err(failed)?;
        }
        context.output.out(&String::from_utf8_lossy(&script))?;
        Ok(ExitStatus::Done)
    }
}

/// Prints the candidates for the words after `--`. Prints no errors, because they would garble the user's command line.
pub(super) fn answer(parser: Command, shell: &OsStr, args: Vec<OsString>, output: &Output) -> ExitStatus {
    let shells = Shells::builtins();
    let Some(shell) = shell.to_str().and_then(|name| shells.completer(name)) else { return ExitStatus::Usage };
    let words: Vec<OsString> = args.into_iter().skip_while(|word| word != "--").skip(1).collect();
    let path = inventory_of(&words).or_else(|| std::env::var_os("ETCD_HA_INVENTORY").map(PathBuf::from));
    let inventory = Target::new(path.map(|path| expand_home(&path))).load().ok();
    let hosts = inventory.map(|inventory| inventory.hosts.into_iter().map(|host| host.name).collect::<Vec<_>>());
    let mut command = with_candidates(parser, &hosts.unwrap_or_default());
    let folder = std::env::current_dir().ok();
    let mut answer = Vec::new();
    if shell.write_complete(&mut command, words, folder.as_deref(), &mut answer).is_err() {
        return ExitStatus::Failed;
    }
    output.out(&String::from_utf8_lossy(&answer)).map_or(ExitStatus::Failed, |()| ExitStatus::Done)
}

/// The value of `--inventory` on a command line. bash splits `--inventory=FILE` into three words.
fn inventory_of(words: &[OsString]) -> Option<PathBuf> {
    let mut words = words.iter().filter_map(|word| word.to_str());
    while let Some(word) = words.next() {
        let value = match word {
            "-i" | "--inventory" => {
                words.next().map(|next| if next == "=" { words.next().unwrap_or("") } else { next })
            }
            _ if word.starts_with("--") => word.strip_prefix("--inventory="),
            _ => word.strip_prefix("-i").map(|value| value.trim_start_matches('=')),
        };
        if let Some(value) = value.filter(|value| !value.is_empty()) {
            return Some(value.into());
        }
    }
    None
}

/// Expands `~`, which shells do not expand for completion.
fn expand_home(path: &Path) -> PathBuf {
    match (path.strip_prefix("~"), std::env::home_dir()) {
        (Ok(rest), Some(home)) => home.join(rest),
        _ => path.to_owned(),
    }
}

/// Adds candidates to the arguments for hosts, playbooks, topics and subcommands.
fn with_candidates(command: Command, hosts: &[String]) -> Command {
    let names: Vec<String> = command.get_subcommands().map(|one| one.get_name().to_owned()).collect();
    let topics = topics::NAMES.map(str::to_owned).into_iter().filter(|topic| !names.contains(topic));
    let topics = topics.chain(names.iter().cloned()).collect();
    let command = with_hosts(command, hosts);
    let playbooks = playbook::names().map(str::to_owned).collect();
    let add = |command: Command, arg, values| command.mut_arg(arg, |arg| arg.add(candidates(values)));
    command
        .mut_subcommand("playbook", |command| command.mut_subcommand("show", |command| add(command, "name", playbooks)))
        .mut_subcommand("help", |command| add(command, "topic", topics))
        .mut_subcommand("man", |command| add(command, "command", names))
}

/// Adds host names to every `HOST` argument of subcommands that read an inventory.
fn with_hosts(command: Command, hosts: &[String]) -> Command {
    let inventory = command.get_arguments().any(|arg| arg.get_id() == "inventory");
    let is_host = |arg: &Arg| arg.get_value_names().is_some_and(|names| names.iter().any(|name| name == "HOST"));
    let command = command.mut_args(|arg| match inventory && is_host(&arg) {
        true => arg.add(candidates(hosts.to_vec())),
        false => arg,
    });
    command.mut_subcommands(|command| with_hosts(command, hosts))
}

fn candidates(values: Vec<String>) -> ArgValueCandidates {
    ArgValueCandidates::new(move || values.iter().map(CompletionCandidate::new).collect())
}

#[cfg(test)]
mod tests {
    use super::inventory_of;
    use std::path::PathBuf;

    #[test]
    fn finds_the_inventory() {
        for (line, expected) in [
            ("etcd-ha deploy -i prod.yaml --limit no", Some("prod.yaml")),
            ("etcd-ha deploy -iprod.yaml", Some("prod.yaml")),
            ("etcd-ha deploy -i=prod.yaml", Some("prod.yaml")),
            ("etcd-ha deploy --inventory prod.yaml", Some("prod.yaml")),
            ("etcd-ha deploy --inventory=prod.yaml", Some("prod.yaml")),
            ("etcd-ha deploy --inventory = prod.yaml", Some("prod.yaml")),
            ("etcd-ha deploy --limit node01", None),
            ("etcd-ha deploy -i", None),
            ("", None),
        ] {
            let words: Vec<_> = line.split_whitespace().map(Into::into).collect();
            assert_eq!(inventory_of(&words), expected.map(PathBuf::from), "{line}");
        }
    }
}
