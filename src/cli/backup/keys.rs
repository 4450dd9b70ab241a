//! `etcd-ha backup get` and `diff`.

use crate::cli::backups::{Identity, with_backups};
use crate::cli::context::Context;
use crate::cli::query::Query;
use crate::cli::terminal::passthrough::Passthrough;
use clap::Args;
use common::error::{Error, ExitStatus};
use common::words::quoted;
use data_encoding::BASE64;
use etcd_ha::backup::{Difference, differences};
use etcd_ha::report::{json, visible};
use serde_json::json;
use ssh::Said;

#[derive(Debug, Args)]
pub(super) struct Get {
    /// `latest`, or the name, path or URL of a backup.
    file: String,
    /// The key. Its value is printed as it is, so that `etcd-ha etcdctl put KEY` can read it.
    #[arg(required_unless_present = "prefix", conflicts_with = "prefix")]
    key: Option<String>,
    /// Print all keys that begin with this, each followed by its value. With `-o json`, both are in Base64.
    #[arg(long)]
    prefix: Option<String>,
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
    /// Compare only the keys that begin with this.
    #[arg(long)]
    prefix: Option<String>,
    #[command(flatten)]
    identity: Identity,
    #[command(flatten)]
    query: Query,
}

impl Get {
    pub fn run(self, context: &Context) -> Result<ExitStatus, Error> {
        let inventory = self.identity.applied_to(self.query.target.load()?);
        let (exact, name) = (self.key.is_some(), self.key.or(self.prefix).unwrap_or_default());
        let start = name.clone().into_bytes();
        let select = move |key: &[u8], value: &[u8]| {
            (key == start || (!exact && key.starts_with(&start))).then(|| value.to_vec())
        };
        with_backups(self.query, context, inventory, async |backups| {
            let found = backups.open(&self.file).await?.select(select).await?;
            if found.is_empty() {
                let which = if exact { "" } else { "that begins with " };
                context.output.err(&format!("the backup has no key {which}{}\n", quoted(&name)));
                return Ok(ExitStatus::Failed);
            }
            let mut output = Passthrough::new(context);
            for (key, value) in found {
                let bytes = match (exact, context.around.stdout_tty) {
                    _ if context.is_json() => {
                        json(&json!({ "v": 1, "key": BASE64.encode(&key), "value": BASE64.encode(&value) })).into()
                    }
                    (true, false) => value,
                    (true, true) => [&value[..], b"\n"].concat(),
                    (false, _) => [&key[..], b"\n", &value, b"\n"].concat(),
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
        let inventory = self.identity.applied_to(self.query.target.load()?);
        let found = with_backups(self.query, context, inventory, async |backups| {
            let old = backups.open(&self.file).await?;
            let new = match &self.later {
                Some(file) => backups.open(file).await?,
                None => backups.take(None).await?,
            };
            Ok(differences(&old, &new, &self.prefix.unwrap_or_default()).await?)
        })?;
        let mut counts = Vec::new();
        for (kind, word) in KINDS {
            let line = |(key, _): (&Vec<u8>, _)| match context.is_json() {
                true => json(&json!({ "v": 1, "change": word, "key": BASE64.encode(key) })),
                false => format!("{word:7}  {}\n", visible(&String::from_utf8_lossy(key))),
            };
            let lines: Vec<String> = found.iter().filter(|(_, other)| **other == kind).map(line).collect();
            context.output.out(&lines.concat())?;
            counts.push(format!("{} {word}", lines.len()));
        }
        context.output.err(&format!("since the backup: {}\n", counts.join(", ")));
        Ok(ExitStatus::Done)
    }
}
