//! Tips for guessed commands and flags. An alias would have to stay forever.

use crate::cli::command_path::CommandPath;
use clap::Arg;
use clap::error::{ContextKind, ContextValue, Error, ErrorKind};
use common::words::nearest;
use model::inventory::advise_inventory_flag;

/// Guesses, separated by commas, and the tip for them.
const COMMANDS: &[(&str, &str)] = &[
    ("apply, create, install, setup, up", "`etcd-ha deploy` creates the cluster, or applies the inventory"),
    ("snapshot, save, backup create, backup save, backup take, backup now", "`etcd-ha backup` takes a backup"),
    ("doctor, diagnose, debug, troubleshoot", "`etcd-ha explain` finds out what is wrong"),
    ("fix, heal", "`etcd-ha repair` fixes all that can be fixed without data loss"),
    ("defrag, defragment, compact, alarm", "`etcd-ha maintain` compacts, defragments and disarms NOSPACE"),
    ("add, join, scale, grow, member add", "add the host to the inventory, and run `etcd-ha deploy`"),
    ("member, members, list, ls, info, show, endpoint", "`etcd-ha status` shows the members"),
    ("member remove", "use `etcd-ha remove HOST`"),
    ("member promote", "`etcd-ha deploy` gives a learner its vote"),
    ("member update", "change the host's address or port in the inventory, and run `etcd-ha plan`"),
    ("endpoint health", "use `etcd-ha health`"),
    ("snapshot status", "use `etcd-ha backup verify`"),
    ("validate, lint, diff", "`etcd-ha plan` checks the inventory, and shows what would change"),
    ("delete, rm, uninstall, reset", "`etcd-ha remove` removes a member, and `etcd-ha destroy` the whole cluster"),
    ("get, put, del, watch", "`etcd-ha etcdctl` reads and writes keys"),
    ("import", "`etcd-ha adopt` writes an inventory for a running cluster"),
    ("downgrade", "use `etcd-ha upgrade VERSION --allow-downgrade`"),
    ("undo, recovery", "see `etcd-ha help recovery`"),
    ("unlock", "use `etcd-ha lock release`"),
    ("version", "use `etcd-ha --version`"),
    ("backup restore, snapshot restore", "`etcd-ha restore` replaces all data with a backup"),
    ("backup undelete", "use `etcd-ha undelete`"),
    ("backup check, backup test, backup validate", "use `etcd-ha backup verify`"),
    ("backup rm, backup remove", "use `etcd-ha backup delete`"),
    (
        "forget, expire, backup forget, backup expire",
        "`etcd-ha backup prune` deletes old backups, and `etcd-ha remove` removes a member",
    ),
    (
        "auth, user, users, role, roles, grant",
        "add `clients` and `auth` to the inventory, and run `etcd-ha deploy`; see `etcd-ha help inventory`",
    ),
    (
        "rotate, certs rotate",
        "`etcd-ha certs renew` replaces the members' certificates, and `etcd-ha certs rotate-ca` the CA",
    ),
    ("certs check", "use `etcd-ha certs verify`"),
    ("backups, snapshots, snapshot list, backup ls, backup snapshots", "use `etcd-ha backup list`"),
    ("certs list, certs ls", "use `etcd-ha certs show`"),
    ("connect kubernetes, connect k8s", "use `etcd-ha connect kubeadm`"),
    ("ctl", "use `etcd-ha etcdctl`"),
    ("env", "use `etcd-ha connect shell`"),
    ("proxy", "use `etcd-ha connect tunnel`"),
    ("ssh-config", "use `etcd-ha ssh show`"),
];

/// A guessed flag, the ID of the argument that the subcommand has instead, and the tip.
const FLAGS: &[(&str, &str, &str)] = &[
    ("--json", "output", "use `-o json`"),
    ("--format", "output", "use `-o FORMAT`"),
    ("--tail", "lines", "use `-n N`"),
    ("--force", "yes", "`--yes` skips the question; a refusal names its own flag"),
    ("--auto-approve", "yes", "`--yes` skips the question"),
    ("--assume-yes", "yes", "`--yes` skips the question"),
    ("--diff", "health_timeout", "`-v` adds the differences in files to a plan or a dry run"),
    ("-f", "inventory", "name the inventory with `-i FILE`"),
    ("--file", "inventory", "name the inventory with `-i FILE`"),
    ("-c", "inventory", "name the inventory with `-i FILE`"),
    ("--config", "inventory", "name the inventory with `-i FILE`"),
    ("--check", "dry_run", "use `--dry-run`"),
    ("--limit", "hosts", "give the hosts as arguments"),
    ("--host", "hosts", "give the hosts as arguments"),
    ("--to", "release_list", "use `etcd-ha upgrade VERSION`"),
    ("--hosts", "local", "`etcd-ha history` lists the hosts' runs without this flag"),
    ("--client", "cn", "`etcd-ha certs issue` issues a client's certificate without this flag"),
    ("--version", "inventory", ETCD_VERSION_TIP),
    // Only `init` has this argument. That command writes an inventory, so it has no `-i`.
    ("--version", "production", ETCD_VERSION_TIP),
];

const ETCD_VERSION_TIP: &str = "set `etcd.version` in the inventory, or use `etcd-ha upgrade VERSION`";

/// Returns the tip for these typed words, if they are a known guess.
fn find_command_tip(typed: &str) -> Option<&'static str> {
    let (_, tip) = COMMANDS.iter().find(|(guesses, _)| guesses.split(", ").any(|guess| guess == typed.trim()))?;
    Some(tip)
}

pub(super) fn for_command(path: &CommandPath<'_>) -> Option<String> {
    let word = path.next.as_ref()?;
    let typed = format!("{} {word}", path.words);
    if let Some(following_word) = &path.after_next
        && let Some(tip) = find_command_tip(&format!("{typed} {following_word}"))
    {
        return Some(tip.to_owned());
    }
    if let Some(tip) = find_command_tip(&typed) {
        return Some(tip.to_owned());
    }
    if path.words == "playbook" && operations::playbook::names().any(|name| name == word) {
        return Some(format!("use `etcd-ha playbook show {word}`"));
    }
    let parents = path.command.get_subcommands().filter(|parent| parent.find_subcommand(word).is_some());
    let commands: Vec<String> = parents.map(|parent| format!("`etcd-ha {} {word}`", parent.get_name())).collect();
    (!commands.is_empty()).then(|| format!("use {}", commands.join(" or ")))
}

fn for_flag(error: &Error, path: &CommandPath<'_>) -> Option<String> {
    let ContextValue::String(typed) = error.get(ContextKind::InvalidArg)? else { return None };
    let known_guess = FLAGS.iter().find(|(guess, instead, _)| guess == typed && accepts_argument(path, instead));
    known_guess.map(|(.., tip)| (*tip).to_owned())
}

/// Whether the typed subcommand has the argument with this ID. The inventory may also be named before a subcommand.
fn accepts_argument(path: &CommandPath<'_>, argument_id: &str) -> bool {
    if argument_id == "inventory" && path.command.has_subcommands() {
        return true;
    }
    path.command.get_arguments().any(|argument| argument.get_id() == argument_id)
}

/// Returns a tip if the parser has refused the name of an inventory file that lacks its flag, as in `status prod.yaml`.
fn advise_on_stray_inventory(error: &Error, path: &CommandPath<'_>) -> Option<String> {
    if !accepts_argument(path, "inventory") {
        return None;
    }
    match error.get(ContextKind::InvalidSubcommand).or(error.get(ContextKind::InvalidArg)) {
        Some(ContextValue::String(refused_word)) => advise_inventory_flag(refused_word),
        _ => None,
    }
}

/// Narrows clap's suggestions for an unknown subcommand to those that begin with the typed word, or else to the nearest
/// one if the word is a typo. clap alone also offers names that only share some letters, such as `destroy` for `delpoy`.
fn keep_likely_subcommands(error: &mut Error, path: &CommandPath<'_>) {
    let Some(typed_word) = &path.next else { return };
    let Some(ContextValue::Strings(suggested)) = error.remove(ContextKind::SuggestedSubcommand) else { return };
    let mut likely: Vec<String> = suggested.iter().filter(|name| name.starts_with(typed_word)).cloned().collect();
    if likely.is_empty() {
        let Some(nearest_name) = nearest(typed_word, suggested.iter().map(String::as_str)) else { return };
        likely.push(nearest_name.to_owned());
    }
    error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(likely));
}

/// Gives a usage error our tip, and removes the misleading parts of clap's text.
pub(super) fn with_tip(mut error: Error, path: &CommandPath<'_>) -> Error {
    let arguments = || path.command.get_arguments();
    // clap shows a flag as required if its variable is set.
    if error.get(ContextKind::Usage).is_some()
        && arguments().filter_map(Arg::get_env).any(|name| std::env::var_os(name).is_some())
    {
        error.insert(ContextKind::Usage, ContextValue::StyledStr(path.command.clone().render_usage()));
    }
    let is_unknown_flag = error.kind() == ErrorKind::UnknownArgument;
    // clap suggests passing the flag as a value, after `--`.
    if is_unknown_flag && !path.command.has_subcommands() && !arguments().any(Arg::is_last_set) {
        error.remove(ContextKind::Suggested);
    }
    keep_likely_subcommands(&mut error, path);
    let flag_tip = if is_unknown_flag { for_flag(&error, path) } else { None };
    if let Some(tip) = for_command(path).or(flag_tip).or_else(|| advise_on_stray_inventory(&error, path)) {
        error.remove(ContextKind::SuggestedSubcommand);
        error.remove(ContextKind::SuggestedArg);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}
