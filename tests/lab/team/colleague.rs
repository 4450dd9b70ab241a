//! Controllers with separate homes and PKI folders. The site's own folder stands for their git repository.

use crate::site::{Inventory, Ran, Site, shell};
use std::fs;
use std::path::PathBuf;
use std::time::Instant;

/// The section of an inventory whose CA key comes from age. The command leaves the file `key-was-fetched` in the home.
const PKI_SECTION: &str = "pki:
  ca_cert: lab-ca.pem
  ca_key: { command: 'touch ~/key-was-fetched; age -d -i ~/age.key lab-ca-key.age' }
";

/// Moves the CA of a deployed site into the repository, and deletes the PKI folder. Writes and returns the new inventory.
pub fn move_ca_to_repository(site: &Site, host_count: usize) -> Inventory {
    shell(&site.path(""), "age-keygen -o age.key");
    store_ca(site, "lab.pki");
    fs::remove_dir_all(site.path("lab.pki")).unwrap();
    let inventory = Inventory { sections: PKI_SECTION.to_owned(), ..site.inventory(1..=host_count) };
    site.write(&inventory);
    inventory
}

/// Puts the CA from a subfolder of the site into the repository, with its key encrypted.
pub fn store_ca(site: &Site, folder: &str) {
    let script = format!("cp {folder}/ca.pem lab-ca.pem && age -e -i age.key {folder}/ca-key.pem >lab-ca-key.age");
    shell(&site.path(""), &script);
}

/// A person whose home and working folder is the site's subfolder with that person's name.
pub struct Colleague<'a> {
    site: &'a Site,
    pub name: &'static str,
}

impl<'a> Colleague<'a> {
    /// Creates an empty home.
    pub fn without_key(site: &'a Site, name: &'static str) -> Self {
        fs::create_dir(site.path(name)).unwrap();
        Self { site, name }
    }

    /// Creates a home with the age key that decrypts the repository's CA key.
    pub fn with_key(site: &'a Site, name: &'static str) -> Self {
        let colleague = Self::without_key(site, name);
        fs::copy(site.path("age.key"), colleague.path("age.key")).unwrap();
        colleague
    }

    /// Returns the path of a file in the home.
    pub fn path(&self, file: &str) -> PathBuf {
        self.site.path(self.name).join(file)
    }

    /// Copies the repository's files into the home, and runs `etcd-ha` there. Only the cache of releases is shared.
    pub fn run(&self, words: &str) -> Ran {
        for file in ["lab.yaml", "lab-ca.pem", "lab-ca-key.age"] {
            if self.site.path(file).exists() {
                fs::copy(self.site.path(file), self.path(file)).unwrap();
            }
        }
        let home = self.site.path(self.name);
        let mut command = self.site.command(words);
        command.current_dir(&home).env("HOME", &home).env_remove("XDG_STATE_HOME").env("ETCD_HA_INVENTORY", "lab.yaml");
        let begun = Instant::now();
        let output = command.output().unwrap();
        Ran::new(&format!("{words} (by {})", self.name), &output, begun.elapsed())
    }

    /// Whether the command for the CA key has ever run in this home.
    pub fn has_fetched_key(&self) -> bool {
        self.path("key-was-fetched").exists()
    }

    /// Lists the PKI folder with the mode and time of each entry. Empty if there is no folder.
    pub fn list_pki_folder(&self) -> String {
        shell(&self.path(""), "[ ! -e lab.pki ] || find lab.pki -printf '%p %m %T@\\n' | sort")
    }
}
