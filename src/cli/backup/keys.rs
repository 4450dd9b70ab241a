//! `etcd-ha backup get` and `diff`.

use super::escapes::escape;
use super::selection::{Keys, Spelling, by_group, described};
use crate::cli::backups::{Identity, with_backups};
use crate::cli::context::Context;
use crate::cli::query::Query;
use crate::cli::terminal::passthrough::{Passthrough, write};
use backup::Difference;
use backup::keys::{find_differences, select_keys};
use clap::Args;
use common::error::{Error, ExitStatus};
use common::words::quoted;
use data_encoding::BASE64;
use etcd::snapshot::KeyValue;
use report::json;
use serde_json::json;
use ssh::Said;
use std::ffi::OsString;

#[derive(Debug, Args)]
pub(super) struct Get {
    /// `latest`, or the name, path or URL of a backup.
    file: String,
    /// The key. Its value is printed as it is, so that `etcd-ha etcdctl put KEY` can read it.
    #[arg(required_unless_present = "prefix", conflicts_with = "prefix")]
    key: Option<OsString>,
    /// Print all keys that begin with this, each followed by its value. With `-o json`, both are in Base64.
    #[arg(long)]
    prefix: Option<OsString>,
    #[command(flatten)]
    spelling: Spelling,
    #[command(flatten)]
    identity: Identity,
    #[command(flatten)]
    query: Query,
}

#[derive(Debug, Args)]
pub(super) struct Diff {
    /// `latest`, or the name, path or URL of a backup.
    file: String,
    /// A later backup to compare with, instead of the cluster.
    later: Option<String>,
    #[command(flatten)]
    keys: Keys,
    #[command(flatten)]
    identity: Identity,
    #[command(flatten)]
    query: Query,
}

impl Get {
    pub fn run(self, context: &Context) -> Result<ExitStatus, Error> {
        let inventory = self.identity.applied_to(self.query.target.load_for([Some(&*self.file)])?);
        let (exact, start) = (self.key.is_some(), self.spelling.bytes(self.key.or(self.prefix))?);
        let name = escape(&start);
        let hint = if start.contains(&b'\\') && !self.spelling.escaped {
            "; for a key as `backup diff` prints it, add `--escaped`"
        } else {
            ""
        };
        let select = move |key: &[u8]| key == start || (!exact && key.starts_with(&start));
        with_backups(self.query, context, inventory, async |backups| {
            let opened = backups.open_to_read(&self.file).await?;
            let mut found = select_keys(backups.workspace.notifier, &opened, Box::new(select)).await?;
            let mut batch = found.next_batch().await?;
            if batch.is_empty() {
                let which = if exact { "" } else { "that begins with " };
                context.output.err(&format!("the backup has no key {which}{}{hint}\n", quoted(&name)));
                return Ok(ExitStatus::Failed);
            }
            if exact && !context.is_json() && batch.iter().all(|one| one.value.is_empty()) {
                context.output.warn(
                    "the value is empty, which etcdctl does not read from a pipe; use `etcd-ha etcdctl put KEY ''`",
                );
            }
            let print = |KeyValue { key, value, .. }: KeyValue| match (exact, context.around.stdout_tty) {
                _ if context.is_json() => {
                    json(&json!({ "v": 1, "key": BASE64.encode(&key), "value": BASE64.encode(&value) })).into()
                }
                (true, false) => value,
                (true, true) => [&value[..], b"\n"].concat(),
                (false, _) => [escape(&key).as_bytes(), b"\n", &value, b"\n"].concat(),
            };
            let mut output = Passthrough::new(context);
            while !batch.is_empty() {
                let printed: Vec<Vec<u8>> = batch.into_iter().map(print).collect();
                if !output.write(Said::Out(printed.concat().into())).await? {
                    break;
                }
                batch = found.next_batch().await?;
            }
            Ok(ExitStatus::Done)
        })
    }
}

const KINDS: [(Difference, &str); 3] =
    [(Difference::Deleted, "deleted"), (Difference::Changed, "changed"), (Difference::Added, "added")];

impl Diff {
    pub fn run(self, context: &Context) -> Result<ExitStatus, Error> {
        let inventory =
            self.identity.applied_to(self.query.target.load_for([Some(&*self.file), self.later.as_deref()])?);
        let selection = self.keys.selection()?;
        let registry = &selection.registry;
        let line = |word: &str, key: &[u8]| match context.is_json() {
            true => {
                let mut line = json!({ "v": 1, "change": word, "key": BASE64.encode(key) });
                if let Some(object) = registry.read(key) {
                    (line["namespace"], line["kind"]) = (object.namespace.into(), object.kind.into());
                }
                json(&line)
            }
            false => format!("{word:7}  {}\n", escape(key)),
        };
        let found = with_backups(self.query, context, inventory, async |backups| {
            let old = backups.open_to_read(&self.file).await?;
            let new = match &self.later {
                Some(file) => backups.open_to_read(file).await?,
                None => backups.take_backup(None).await?,
            };
            let found = find_differences(backups.workspace.notifier, &old, &new, &selection).await?;
            if !found.has_selected && (!selection.prefix.is_empty() || selection.namespace.is_some()) {
                context.output.warn(&format!("neither side has a key{}", described(&selection)));
            }
            for (kind, word) in KINDS {
                let mut keys = found.keys(kind, &old, &new);
                loop {
                    let lines: String = keys.next_batch().await?.iter().map(|one| line(word, &one.key)).collect();
                    if lines.is_empty() || !write(&context.output, Said::Out(lines.into())).await? {
                        break;
                    }
                }
            }
            if selection.prefix.is_empty() && selection.namespace.is_none() {
                old.keys.auth.changes_to(&new.keys.auth).iter().for_each(|change| context.output.warn(change));
            }
            Ok(found)
        })?;
        if !context.is_json() {
            let column = |difference: Difference| KINDS.iter().position(|(kind, _)| *kind == difference);
            let counts = found.counts().filter_map(|(kind, group, count)| Some((group?.clone(), column(kind)?, count)));
            context.output.err(&by_group(&KINDS.map(|(_, word)| word), counts));
        }
        let total = |(kind, word): (Difference, &str)| {
            let keys: usize = found.counts().filter(|(other, ..)| *other == kind).map(|(.., count)| count).sum();
            format!("{keys} {word}")
        };
        context.output.err(&format!("since the backup: {}\n", KINDS.map(total).join(", ")));
        Ok(ExitStatus::Done)
    }
}
