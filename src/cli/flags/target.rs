//! The cluster that a subcommand works on.

use crate::cli::flags::provisioning::ReleaseSource;
use backup::LATEST;
use clap::Args;
use common::error::{Error, ExitStatus, Explain};
use common::files::without_byte_order_mark;
use common::words::quoted;
use model::inventory::Inventory;
use operations::files::load_inventory;
use std::path::{Path, PathBuf};

const USUAL_FOLDER: &str = "inventories";

#[derive(Debug, Clone, Default, Args)]
pub(crate) struct Target {
    /// The inventory file. The default is the only inventory in this folder.
    #[arg(short, long, value_name = "FILE", env = "ETCD_HA_INVENTORY")]
    inventory: Option<PathBuf>,
}

/// The command line names no inventory, and the folder does not have exactly one.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NoInventory {
    /// With the inventories in `inventories/`.
    #[error("there is no inventory in this folder, and none was named")]
    Missing(Vec<String>),
    #[error("there are {} inventories in this folder: {}", .0.len(), .0.iter().map(|name| quoted(name)).collect::<Vec<_>>().join(", "))]
    Several(Vec<String>),
    #[error("there is no inventory `{given}`")]
    LacksExtension { given: PathBuf, meant: PathBuf },
}

impl Explain for NoInventory {
    fn hint(&self) -> Option<String> {
        Some(match self {
            Self::Missing(nearby) if !nearby.is_empty() => {
                let flags: Vec<String> = nearby.iter().map(|name| quoted(&format!("-i {USUAL_FOLDER}/{name}"))).collect();
                format!("name one with {}", flags.join(" or "))
            }
            Self::Missing(_) => {
                "name one with `-i FILE`; `etcd-ha init --cluster NAME --host ADDRESS …` creates one, and `etcd-ha adopt` \
                 one for a cluster that already runs"
                    .into()
            }
Self::LacksExtension { meant, .. } => format!("did you mean `-i {}`?", meant.display()),
            Self::Several(_) => "name one with `-i FILE` or in `ETCD_HA_INVENTORY`".into(),
        })
    }

    fn exit(&self) -> ExitStatus {
        ExitStatus::Usage
    }
}

impl Target {
    /// The target with this inventory, or with the default.
    pub fn new(inventory: Option<PathBuf>) -> Self {
        Self { inventory }
    }

    /// The path of the inventory.
    pub fn path(&self) -> Result<PathBuf, NoInventory> {
        if let Some(path) = &self.inventory {
            let mut beside = ["yaml", "yml"].into_iter().map(|extension| path.with_added_extension(extension));
            if !path.exists()
                && let Some(meant) = beside.find(|other| other.is_file())
            {
                return Err(NoInventory::LacksExtension { given: path.clone(), meant });
            }
            return Ok(path.clone());
        }
        let mut names = inventories(Path::new("."));
        match names.len() {
            0 => Err(NoInventory::Missing(inventories(Path::new(USUAL_FOLDER)))),
            1 => Ok(names.remove(0).into()),
            _ => Err(NoInventory::Several(names)),
        }
    }

    /// Reads the inventory.
    pub fn load(&self) -> Result<Inventory, Error> {
        Ok(ReleaseSource::from_env().applied_to(load_inventory(&self.path()?)?))
    }

    /// The same for a command that only reads these backups. It needs no inventory for files of this machine, or in a bucket.
    pub fn load_for<'a>(&self, backups: impl IntoIterator<Item = Option<&'a str>>) -> Result<Inventory, Error> {
        let Err(lack @ (NoInventory::Missing(_) | NoInventory::Several(_))) = self.path() else { return self.load() };
        // One of several inventories may say where the bucket is.
        let is_bucket = |name: &str| name.starts_with("s3://") && matches!(lack, NoInventory::Missing(_));
        let stands_alone = |name: &str| name != LATEST && (is_bucket(name) || Path::new(name).exists());
        if backups.into_iter().all(|name| name.is_some_and(stands_alone)) {
            Ok(ReleaseSource::from_env().applied_to(Inventory::without_cluster()?))
        } else {
            self.load()
        }
    }
}

/// The names of the inventories in a folder: YAML files with a cluster and hosts. Broken ones count, too.
fn inventories(folder: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let mut names: Vec<String> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.retain(|name| {
        let is_yaml = Path::new(name).extension().is_some_and(|extension| extension == "yaml" || extension == "yml");
        is_yaml && std::fs::read_to_string(folder.join(name)).is_ok_and(|text| is_inventory(&text))
    });
    names.sort();
    names
}

fn is_inventory(text: &str) -> bool {
    ["cluster:", "hosts:"]
        .iter()
        .all(|key| without_byte_order_mark(text).lines().any(|line| line.to_ascii_lowercase().starts_with(key)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Tests run in the checkout, whose inventories are in that folder.
    #[test]
    fn the_hint_names_the_inventories_in_the_usual_folder() {
        let hint = Target::new(None).path().unwrap_err().hint().unwrap();
        assert!(hint.contains("`-i inventories/lab.yaml` or `-i inventories/prod.yaml`"), "{hint}");
    }

    #[test]
    fn finds_inventories() {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in [
            ("prod.yaml", "# etcd\ncluster: prod\nhosts: []\n"),
            ("test.yml", "hosts:\n  - broken\ncluster: test\n"),
            ("own.yaml", "name: own\nplays: []\n"),
            ("prod.json", "cluster: x\nhosts: x\n"),
        ] {
            std::fs::write(folder.path().join(name), text).unwrap();
        }
        assert_eq!(inventories(folder.path()), ["prod.yaml", "test.yml"]);
    }
}
