//! Finds hosts by their names.

use super::model::{Host, Inventory};
use common::error::{ExitStatus, Explain};
use common::words::{nearest, quoted};

/// The user names a host that is not in the inventory.
#[derive(Debug, thiserror::Error)]
#[error("there is no host {} in the inventory", quoted(name))]
pub struct NoSuchHost {
    name: String,
    similar: Option<String>,
}

impl Explain for NoSuchHost {
    fn hint(&self) -> Option<String> {
        self.similar.as_ref().map(|name| format!("did you mean `{name}`?"))
    }

    fn exit(&self) -> ExitStatus {
        ExitStatus::Usage
    }
}

impl NoSuchHost {
    #[must_use]
    pub fn among(inventory: &Inventory, name: &str) -> Self {
        let similar = nearest(name, inventory.hosts.iter().map(|host| host.name.as_str()));
        Self { name: name.to_owned(), similar: similar.map(str::to_owned) }
    }
}

impl Inventory {
    #[must_use]
    pub fn host(&self, name: &str) -> Option<&Host> {
        self.hosts.iter().find(|host| host.name == name)
    }
}
