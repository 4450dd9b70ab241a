//! `copy`: copies a file from the controller to the host.

use super::template::Template;
use crate::tasks::scripts::{CopyFileScript, IsCopiedScript};
use crate::tasks::{Decision, HostTask, TaskContext};
use hosts::fleet::TaskError;
use hosts::host::Script;
use model::cluster::{Change, HostNode};
use serde::Deserialize;
use sha2::{Digest, Sha256};
use std::io::{self, Read as _};
use std::path::Path;
use std::sync::Arc;

/// Copy a file of the controller.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Copy {
    /// The file on the controller.
    src: Template,
    /// Its path on the host.
    dest: Template,
    /// The permission bits in octal, such as `"0644"`.
    #[serde(default = "readable", deserialize_with = "octal")]
    mode: String,
    /// `user` or `user:group`.
    #[serde(default = "root", deserialize_with = "owner")]
    owner: String,
}

fn readable() -> String {
    "0644".to_owned()
}

/// Permission bits. Invalid ones are refused here, since the host would refuse them only after the upload.
fn octal<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let text = String::deserialize(deserializer)?;
    match u32::from_str_radix(&text, 8) {
        Ok(bits) if bits <= 0o7777 && text.len() >= 3 => Ok(text),
        _ => Err(serde::de::Error::custom(format_args!("`{text}` is not a mode; write it in octal, such as \"0644\""))),
    }
}

/// `user` or `user:group`. Other forms that chown accepts cannot be compared with the current owner.
fn owner<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let text = String::deserialize(deserializer)?;
    let name = |part: &str| !part.is_empty() && !part.contains(|c: char| c.is_whitespace() || c == ':');
    if text.split_once(':').map_or(name(&text), |(user, group)| name(user) && name(group)) {
        return Ok(text);
    }
    Err(serde::de::Error::custom(format_args!("`{text}` is not an owner; write `user` or `user:group`")))
}

/// The SHA-256 of a regular file. Other files cannot be read twice, for the digest and for the upload.
fn digest(path: &Path) -> io::Result<String> {
    let mut file = common::files::open(path)?;
    if !std::fs::metadata(path)?.is_file() {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "it is not a regular file"));
    }
    let mut digest = Sha256::new();
    let mut part = vec![0; 64 << 10];
    loop {
        match file.read(&mut part)? {
            0 => return Ok(data_encoding::HEXLOWER.encode(&digest.finalize())),
            count => digest.update(&part[..count]),
        }
    }
}

fn root() -> String {
    "root:root".to_owned()
}

impl Copy {
    fn digest(&self, node: &HostNode<'_>) -> Result<String, TaskError> {
        let path = self.src.expand(node);
        digest(Path::new(&path)).map_err(|source| TaskError::Local { path, source })
    }

    /// The script that writes the file from its stdin.
    pub(crate) fn script(&self, node: &HostNode<'_>) -> Result<String, TaskError> {
        let script = CopyFileScript {
            dest: &self.dest.expand(node),
            digest: &self.digest(node)?,
            mode: &self.mode,
            owner: &self.owner,
        };
        Ok(script.text())
    }
}

impl HostTask for Copy {
    fn probe(&self, node: &HostNode<'_>) -> Option<String> {
        // `check` reports a file that cannot be read.
        let digest = self.digest(node).ok()?;
        // The user and the group may each be a name or a number.
        let owners = if self.owner.contains(':') { "%U:%G %u:%g %U:%g %u:%G" } else { "%U %u" };
        let script = IsCopiedScript {
            dest: &self.dest.expand(node),
            digest: &digest,
            mode: &self.mode,
            owner: &self.owner,
            owners: &owners,
        };
        Some(script.text())
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        self.digest(node)?;
        Ok(match node.probe {
            Some(0) => Decision::Nothing,
            _ => Decision::one(Change::Stage, format!("copy {} to {}", self.src.expand(node), self.dest.expand(node))),
        })
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let text = self.script(node)?;
        let src = self.src.expand(node);
        let what = format!("copy {src}");
        let script = Script::new(&what, &text).with_file(std::path::Path::new(&src), Arc::new(|_| {}));
        context.run(script).await
    }
}
