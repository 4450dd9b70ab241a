//! `etcd-ha backup get` and `diff`.

use super::escapes::escape;
use super::selection::{Keys, Spelling, by_group, described};
use crate::cli::backups::{Identity, with_backups};
use crate::cli::context::Context;
use crate::cli::query::Query;
use crate::cli::terminal::passthrough::Passthrough;
use clap::Args;
use common::error::{Error, ExitStatus};
use common::words::quoted;
use data_encoding::BASE64;
use etcd_ha::backup::{Difference, differences};
use etcd_ha::report::json;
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
        let select = move |key: &[u8], value: &[u8]| {
            (key == start || (!exact && key.starts_with(&start))).then(|| value.to_vec())
        };
        with_backups(self.query, context, inventory, async |backups| {
            let found = backups.open_to_read(&self.file).await?.select(select).await?;
            if found.is_empty() {
                let which = if exact { "" } else { "that begins with " };
                context.output.err(&format!("the backup has no key {which}{}{hint}\n", quoted(&name)));
                return Ok(ExitStatus::Failed);
            }
            if exact && !context.is_json() && found.values().all(Vec::is_empty) {
                context.output.warn(
                    "the value is empty, which etcdctl does not read from a pipe; use `etcd-ha etcdctl put KEY ''`",
                );
            }
            let mut output = Passthrough::new(context);
            for (key, value) in found {
                let bytes = match (exact, context.around.stdout_tty) {
                    _ if context.is_json() => {
                        json(&json!({ "v": 1, "key": BASE64.encode(&key), "value": BASE64.encode(&value) })).into()
                    }
                    (true, false) => value,
                    (true, true) => [&value[..], b"\n"].concat(),
                    (false, _) => [escape(&key).as_bytes(), b"\n", &value, b"\n"].concat(),
                };
                if !output.write(Said::Out(bytes.into())).await? {
                    break;
                }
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
        let found = with_backups(self.query, context, inventory, async |backups| {
            let old = backups.open_to_read(&self.file).await?;
            let new = match &self.later {
                Some(file) => backups.open_to_read(file).await?,
                None => backups.take(None).await?,
            };
            Ok(differences(&old, &new, selection.clone()).await?)
        })?;
        if found.is_none() && (!selection.prefix.is_empty() || selection.namespace.is_some()) {
            context.output.warn(&format!("neither side has a key{}", described(&selection)));
        }
        let (mut found, registry) = (Vec::from_iter(found.unwrap_or_default()), &selection.registry);
        found.sort_by_cached_key(|(key, _)| registry.group(key));
        let mut counts = Vec::new();
        for (kind, word) in KINDS {
            let line = |(key, _): &(Vec<u8>, _)| match context.is_json() {
                true => {
                    let mut line = json!({ "v": 1, "change": word, "key": BASE64.encode(key) });
                    if let Some(object) = registry.read(key) {
                        (line["namespace"], line["kind"]) = (object.namespace.into(), object.kind.into());
                    }
                    json(&line)
                }
                false => format!("{word:7}  {}\n", escape(key)),
            };
            let lines: Vec<String> = found.iter().filter(|(_, other)| *other == kind).map(line).collect();
            context.output.out(&lines.concat())?;
            counts.push(format!("{} {word}", lines.len()));
        }
        if !context.is_json() {
            let column = |difference: &Difference| KINDS.iter().position(|(kind, _)| kind == difference);
            let keys = found.iter().filter_map(|(key, difference)| Some((key.as_slice(), column(difference)?)));
            context.output.err(&by_group(registry, &KINDS.map(|(_, word)| word), keys));
        }
        context.output.err(&format!("since the backup: {}\n", counts.join(", ")));
        Ok(ExitStatus::Done)
    }
}
