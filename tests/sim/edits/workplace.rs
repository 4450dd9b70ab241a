//! The user's folder: inventories, the CA, and the files that the table of edits names.

use super::certificates::Authority;
use super::table::inventory_with;
use crate::host_files::{address, name};
use crate::network::{dns_name, second_address};
use etcd::api::Login;
use model::desired::BackupJob;
use model::inventory::Inventory;
use operations::files::parse_inventory;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::Arc;
use tempfile::TempDir;

pub const HOSTS: usize = 3;

const FILES: [(&str, &str); 3] = [
    ("identity", "a key for SSH\n"),
    ("s3.pem", "a CA\n"),
    ("s3.ini", "[members]\naws_access_key_id = sim\naws_secret_access_key = of-the-simulation\n"),
];

pub struct Workplace {
    folder: TempDir,
    pub authority: Authority,
    /// The copy of the PKI folder with which the present plan is made, in the place of the simulated folder.
    pub copy: RefCell<Option<super::copies::FolderCopy>>,
    /// By the keys that they depend on. The table has only a few.
    jobs: RefCell<HashMap<String, &'static BackupJob>>,
}

impl Workplace {
    pub fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in FILES {
            std::fs::write(folder.path().join(name), text).unwrap();
        }
        Self {
            authority: Authority::new(&folder.path().join("lab.pki")),
            folder,
            copy: RefCell::default(),
            jobs: RefCell::default(),
        }
    }

    /// Replaces the variables of the table for the host at this place.
    pub fn fill(&self, text: &str, place: usize) -> String {
        text.replace("$ADDRESS", &address(place))
            .replace("$SECOND", &second_address(place))
            .replace("$DNS", &dns_name(place))
            .replace("$NEXT_VERSION", "3.7.1")
            .replace("$S3", "https://s3.sim.test")
            .replace("$IDENTITY", &self.folder.path().join("identity").to_string_lossy())
            .replace("$HOST_KEY", "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJmeLUP1yaOPFg2jWEHdXcEnsTV0nHGX7zjNTE0gGqQd")
            .replace("$RECIPIENT", "age1pyqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqq8r66x")
            .replace("$ARCHIVE", "/releases/etcd-v{version}-linux-{arch}.tar.gz")
    }

    /// The inventory with these parts of the table. The error says why it is not valid.
    pub fn inventory(&self, has_auth: bool, parts: &[&Value]) -> Result<Arc<Inventory>, String> {
        let host = |place| json!({ "name": name(place), "address": address(place) });
        let hosts: Vec<Value> = (0..HOSTS).map(host).collect();
        let mut plain = json!({ "cluster": "lab", "etcd": { "version": "3.6.14" }, "hosts": hosts });
        if has_auth {
            plain["auth"] = json!({ "password": { "file": "password" } });
        }
        let text = inventory_with(&plain, parts, |text, place| self.fill(text, place));
        parse_inventory(&self.folder.path().join("lab.yaml"), &text).map(Arc::new).map_err(|error| format!("{error:?}"))
    }

    pub fn backup_job(&self, inventory: &Inventory) -> Option<&'static BackupJob> {
        if !inventory.has_job_on_members() {
            return None;
        }
        let has_password = model::users::gives_job_its_password(inventory);
        let user = if has_password { inventory.auth.as_ref().map(|(user, _)| user) } else { None };
        let load = || -> &'static BackupJob {
            let job = hosts::fleet::load_backup_job(&inventory.backup).expect("the folder has the credentials");
            let login = user.map(|user| Login { user: user.clone(), password: "of-the-simulation".to_owned().into() });
            Box::leak(Box::new(login.iter().fold(job, BackupJob::with_login)))
        };
        Some(*self.jobs.borrow_mut().entry(format!("{:?} {user:?}", inventory.backup)).or_insert_with(load))
    }
}
