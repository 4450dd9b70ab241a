//! `etcd-ha upgrade`: deploys another version and then writes it into the inventory. Without a version, lists those to choose from.

mod list;

use crate::cli::attempt::run_as_attempt;
use crate::cli::context::Context;
use crate::cli::deploy::Deploy;
use crate::cli::failure::usage;
use crate::cli::flags::common::release_version;
use crate::cli::inventory_file::rewrite;
use crate::cli::operation::run_options::{RunOptions, RunSummary};
use clap::Args;
use common::error::{Error, ExitStatus};
use hosts::fleet::TaskError;
use model::inventory::{with_digests, with_version};
use operations::Intent;
use operations::files::{parse_inventory, read_inventory_text};
use semver::Version;
use std::cell::RefCell;
use std::path::PathBuf;

/// Flags that would be ignored without a version, for example if a script passes an empty one.
const OF_A_RUN: [&str; 11] = [
    "allow_downgrade",
    "allow_outage",
    "take_over",
    "detailed_exitcode",
    "dry_run",
    "limit",
    "one_pass",
    "playbook",
    "prune",
    "via",
    "yes",
];

/// Upgrade etcd, or list where this cluster can go.
#[derive(Debug, Args)]
#[command(mut_arg("prune", |prune| prune.hide(true).conflicts_with("to")))]
#[command(mut_args(|arg| if OF_A_RUN.contains(&arg.get_id().as_str()) { arg.requires("to") } else { arg }))]
pub(super) struct Upgrade {
    /// The new version.
    #[arg(value_name = "VERSION", value_parser = release_version)]
    to: Option<Version>,
    /// Without a version: where to look for new releases, in the format of GitHub's API. The default is etcd's own list, if the
    /// binaries come from there.
    #[arg(long, value_name = "URL", env = "ETCD_HA_RELEASE_LIST", hide_short_help = true)]
    release_list: Option<String>,
    #[command(flatten)]
    deploy: Deploy,
}

fn by_hand(version: &Version) -> String {
    format!("write `version: {version}` below `etcd:` by hand")
}

/// The inventory file, whose version follows that of the members.
struct Rewrite {
    path: PathBuf,
    version: Version,
    /// The file's content.
    text: RefCell<String>,
}

impl Upgrade {
    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let Some(version) = self.to.clone() else {
            return list::run(
                self.deploy.operation.query(),
                &self.deploy.provisioning.source,
                self.release_list,
                &context,
            );
        };
        let target = self.deploy.operation.target.clone();
        run_as_attempt(&target, self.deploy.rolling.dry_run, |begin_attempt| {
            self.deploy_version(version, &context, begin_attempt)
        })
    }

    /// Deploys the inventory as if it named this version. The file itself gets each version only once all members run it.
    /// `begin_attempt` records the run for a later rollback, under the cluster's name.
    fn deploy_version(
        self,
        version: Version,
        context: &Context,
        begin_attempt: &mut dyn FnMut(&str),
    ) -> Result<ExitStatus, Error> {
        let path = self.deploy.operation.target.path()?;
        let old = read_inventory_text(&path)?;
        let Some(new) = with_version(&old, &version) else {
            // Report errors in the file first, because they point to a line.
            parse_inventory(&path, &old)?;
            let path = path.display();
            let problem =
                format!("cannot write the version into `{path}`: it has no `etcd.version` that can be replaced");
            return Err(usage(problem, format!("{}, then `etcd-ha deploy`", by_hand(&version))));
        };
        let inventory = parse_inventory(&path, &new)?;
        begin_attempt(&inventory.cluster);
        let (operation, mut options) = self.deploy.into_run("upgrade", &inventory)?;
        if let Intent::Deploy { upgrade, .. } = &mut options.intent {
            upgrade.is_requested = true;
        }
        let rewrite = Rewrite { path, version, text: RefCell::new(old) };
        let on_success = Box::new(|summary: &RunSummary| rewrite.write(summary));
        let on_stopover = Box::new(|version: &Version| rewrite.write_stopover(version));
        operation.run_on(inventory, context, RunOptions { on_success, on_stopover, ..options })
    }
}

impl Rewrite {
    /// Writes the version of a stopover. If the next pass fails, a deploy then keeps the members at this version. Returns a
    /// warning.
    fn write_stopover(&self, version: &Version) -> Option<String> {
        let old = self.text.borrow().clone();
        let new = with_version(&old, version)?;
        if parse_inventory(&self.path, &new).is_err() {
            let path = self.path.display();
            return Some(format!("`{path}` keeps its version, since its options are not those of etcd {version}"));
        }
        match rewrite(&self.path, &old, &new, &by_hand(version)) {
            Ok(()) => _ = self.text.replace(new),
            Err(error) => return Some(error.line()),
        }
        None
    }

    /// Writes the new version, and the digest of its archive if the inventory has a place for it. Returns a message.
    fn write(&self, summary: &RunSummary) -> Result<Vec<String>, Error> {
        let Self { path, version, text } = self;
        let old = &*text.borrow();
        let new = &with_version(old, version).unwrap_or_else(|| old.clone());
        let file = path.display();
        if !summary.all_current {
            return if summary.limit_current {
                Ok(vec![format!("the inventory keeps its version until all members run {version}")])
            } else {
                let problem = format!("not all members are healthy and run etcd {version}, so it is not in `{file}`");
                Err(TaskError::problem(ExitStatus::Failed, problem, "`etcd-ha status` shows every member").into())
            };
        }
        let pinned = with_digests(new, version, &summary.finished.digests);
        // An inventory that uses bare binaries, for example, has no digests.
        let pinned = pinned.filter(|text| text != new && parse_inventory(path, text).is_ok());
        let text = pinned.as_ref().unwrap_or(new);
        if text == old {
            return Ok(Vec::new());
        }
        let message = match rewrite(path, old, text, &by_hand(version)) {
            Ok(()) if new == old => format!("wrote the digest of etcd {version}'s archive into {file}"),
            Ok(()) if pinned.is_some() => format!("wrote version {version} and the digest of its archive into {file}"),
            Ok(()) => format!("wrote version {version} into {file}"),
            // Only the digest is missing, and the user did not ask for that.
            Err(error) if new == old => {
                format!("the archive's digest is not in {file}: {}", error.line())
            }
            Err(error) => return Err(error),
        };
        Ok(vec![message])
    }
}
