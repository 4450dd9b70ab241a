//! The list of subcommands, and the program's entry point.

use crate::cli::command_line::describe_command_line;
use crate::cli::command_path::CommandPath;
use crate::cli::context::{Context, print_clap};
use crate::cli::examples::with_examples;
use crate::cli::flags::common::Global;
use crate::cli::overview::with_overview;
use crate::cli::tips::with_tip;
use crate::cli::{completions, limits};
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use common::error::{Error, ExitStatus};
use report::{Event, Output, Surroundings, json_line};
use std::ffi::OsString;
use std::process::ExitCode;

/// Deploy and run etcd clusters on your own Linux hosts, over SSH.
#[derive(Debug, Parser)]
#[command(name = "etcd-ha", version = env!("ETCD_HA_VERSION"), disable_help_subcommand = true, max_term_width = 80)]
pub(super) struct Cli {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Command,
}

/// Declares the subcommands in the order of the manual. Their descriptions are the doc comments of the structs.
macro_rules! commands {
    ($($module:ident :: $command:ident),* $(,)?) => {
        #[derive(Debug, Subcommand)]
        enum Command {
            $($command(crate::cli::$module::$command),)*
        }

        impl Command {
            fn run(self, context: Context) -> Result<ExitStatus, Error> {
                match self { $(Self::$command(command) => command.run(context),)* }
            }
        }
    };
}

commands! {
    init::Init,
    adopt::Adopt,
    check::Check,
    deploy::Deploy,
    deploy::Plan,
    upgrade::Upgrade,
    backup::Backup,
    undelete::Undelete,
    restore::Restore,
    recover::Recover,
    maintain::Maintain,
    repair::Repair,
    replace::Replace,
    reboot::Reboot,
    remove::Remove,
    rollback::Rollback,
    restart::Restart,
    drill::Drill,
    stop::Stop,
    start::Start,
    destroy::Destroy,
    status::Status,
    health::Health,
    explain::Explain,
    usage::Usage,
    logs::Logs,
    history::History,
    connect::Connect,
    certs::Certs,
    etcdctl::Etcdctl,
    exec::Exec,
    playbook::Playbook,
    ssh::Ssh,
    lock::Lock,
    schema::Schema,
    completions::Completions,
    man::Man,
    help::Help,
}

/// The subcommands whose output has the format of another program, or is only for people.
pub(super) const WITHOUT_JSON: [&str; 7] = ["init", "etcdctl", "playbook show", "schema", "completions", "man", "help"];

/// Runs the program with `args`, the first of which is its name.
pub fn main(args: impl Iterator<Item = OsString>) -> ExitCode {
    limits::disable_core_files();
    run(args, Output::process()).into()
}

/// The parser of the whole command line.
pub(super) fn parser() -> clap::Command {
    with_overview(with_examples(Cli::command(), "etcd-ha"))
}

/// Runs the program and returns its exit status.
fn run(args: impl Iterator<Item = OsString>, output: Output) -> ExitStatus {
    let args: Vec<OsString> = args.collect();
    if let Some(shell) = std::env::var_os(completions::VARIABLE) {
        return completions::answer(parser(), &shell, args, &output);
    }
    let around = Surroundings::look();
    let mut root = parser();
    let CommandPath { args: ordered_args, words, .. } = CommandPath::of(&root, &args);
    let matches = root.try_get_matches_from_mut(ordered_args);
    let (cli, matches) = match matches.and_then(|matches| Ok((Cli::from_arg_matches(&matches)?, matches))) {
        Ok(parsed) => parsed,
        Err(error) => {
            if error.use_stderr() {
                super::attempt::record_usage_error(&words, &args);
            }
            return print_clap(&with_tip(error, &CommandPath::of(&root, &args)), &around, &output);
        }
    };
    let context = Context {
        global: cli.global,
        command_line: describe_command_line(&args, &matches),
        query_run_id: std::sync::OnceLock::new(),
        output: output.clone(),
        around,
        parser,
        bar: report::Bar::default(),
        progress_lines: report::ProgressLines::default(),
        secrets: std::sync::Mutex::default(),
        is_clock_checked: false.into(),
    };
    let prints_json = context.is_json() && !WITHOUT_JSON.contains(&words.as_str());
    if context.is_json() && !prints_json {
        output.warn(&format!("`-o json` has no effect on `{words}`"));
    }
    cli.command.run(context).unwrap_or_else(|error| {
        // Users who interrupt a command need no message about it.
        if error.exit() != ExitStatus::Interrupted {
            output.err(&error.render());
        }
        // `certs export` may write a key to stdout, which then leads into a file.
        if prints_json && error.exit() != ExitStatus::Usage && words != "certs export" {
            print_as_json(&error, &output);
        }
        error.exit()
    })
}

fn print_as_json(error: &Error, output: &Output) {
    let event =
        Event::Error { kind: error.kind().to_owned(), exit: error.exit(), message: error.line(), hint: error.hint() };
    if let Err(failure) = output.out(&json_line(time::OffsetDateTime::now_utc(), &event)) {
        output.warn(&common::error::line(&failure));
    }
}

#[cfg(test)]
mod tests {
    use super::{CommandPath, parser};
    use std::path::{Path, PathBuf};

    fn parse(words: &[&str]) -> Result<clap::ArgMatches, clap::Error> {
        let args = CommandPath::of(&parser(), &words.iter().map(Into::into).collect::<Vec<_>>()).args;
        parser().try_get_matches_from(args)
    }

    /// The README, the security page and the pages of the documentation.
    fn pages() -> Vec<PathBuf> {
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        let pages = ["docs", "docs/reference", "docs/contributors"]
            .into_iter()
            .flat_map(|folder| std::fs::read_dir(root.join(folder)).unwrap())
            .map(|entry| entry.unwrap().path());
        let pages = pages.filter(|path| path.extension().is_some_and(|extension| extension == "md"));
        pages.chain(["README.md", "SECURITY.md"].map(|name| root.join(name))).collect()
    }

    /// The arguments of a command line, up to a comment, a pipe or a redirection.
    fn arguments(line: &str) -> Option<Vec<&str>> {
        let line = line.trim_start_matches("$ ").trim_start_matches("eval \"$(").replace(")\"", " ");
        let end = [" #", " |", " >", " <", "  "].iter().filter_map(|mark| line.find(mark)).min().unwrap_or(line.len());
        let line = &line[..end];
        line.starts_with("etcd-ha ").then(|| line.to_owned().leak().split_whitespace().collect())
    }

    #[test]
    fn documented_commands_are_valid() {
        let mut count = 0;
        for page in pages() {
            let text = std::fs::read_to_string(&page).unwrap();
            // Every second part is a block of code.
            let lines = text.split("```").skip(1).step_by(2).flat_map(|block| {
                let has_output = block.contains("\n$ ");
                block.lines().filter(move |line| !has_output || line.starts_with("$ "))
            });
            for line in lines {
                let Some(arguments) = arguments(line) else { continue };
                count += 1;
                if let Err(error) = parse(&arguments) {
                    panic!("{}: {line}\n{error}", page.display());
                }
            }
        }
        assert!(count > 40, "{count}");
    }

    /// A command in a sentence may lack arguments, or have placeholders for them.
    #[test]
    fn commands_in_sentences_exist_with_their_flags() {
        use clap::error::ErrorKind::{InvalidSubcommand, UnknownArgument};
        let (mut count, mut wrong) = (0, Vec::new());
        // This page has the parser's own usage lines.
        for page in pages().into_iter().filter(|page| !page.ends_with("commands.md")) {
            let text = std::fs::read_to_string(&page).unwrap().replace('\n', " ");
            let quoted = text.split("```").step_by(2).flat_map(|prose| prose.split('`').skip(1).step_by(2));
            for words in quoted
                .filter_map(arguments)
                .filter(|words| words.get(1).is_some_and(|word| *word == word.to_lowercase()))
            {
                count += 1;
                if parse(&words).is_err_and(|error| matches!(error.kind(), InvalidSubcommand | UnknownArgument)) {
                    wrong.push(format!("{}: {}", page.display(), words.join(" ")));
                }
            }
        }
        assert!(wrong.is_empty() && count > 40, "{count}: {wrong:#?}");
    }

    #[test]
    fn printed_commands_are_valid() {
        use diagnosis::command::{Command, Source};
        let (host, hosts) = (|| "node01".to_owned(), || vec!["node02".to_owned(), "node03".to_owned()]);
        let sources = [
            Source::Latest,
            Source::Backup("a.db".to_owned()),
            Source::BackupAgain("a.db".to_owned()),
            Source::Interrupted,
            Source::File { again: true },
            Source::Before,
            Source::Survivor(None),
            Source::Survivor(Some(host())),
        ];
        let commands = [
            Command::DEPLOY,
            Command::Deploy(hosts()),
            Command::Prune,
            Command::TakeOver,
            Command::Upgrade(semver::Version::new(3, 6, 14)),
            Command::UpgradeAtOnce(semver::Version::new(3, 6, 14)),
            Command::Downgrade(semver::Version::new(3, 6, 14)),
            Command::Start(hosts()),
            Command::Stop(vec![host()]),
            Command::RebootAll,
            Command::Destroy,
            Command::DiscardOld,
            Command::RenewCa,
            Command::Supersede,
            Command::Repair,
            Command::NewCa { supersedes: true },
            Command::Maintain,
            Command::Rollback,
            Command::Remove("node04=10.0.0.4".to_owned()),
            Command::Replace(host()),
            Command::ReplaceWithNew(host()),
            Command::Restart(hosts()),
            Command::DeployWithQuota(1 << 30),
        ];
        let rotations = [pki::Stage::Trust, pki::Stage::Clients, pki::Stage::Abort].map(Command::Rotate);
        for command in
            commands.into_iter().chain(rotations).chain(sources.map(|source| Command::Restore(source, hosts())))
        {
            for line in command.taking_over().iter().chain([&command]).map(|command| command.line("prod.yaml")) {
                parser().try_get_matches_from(line.split(' ')).unwrap_or_else(|error| panic!("{line}\n{error}"));
            }
        }
    }
}
