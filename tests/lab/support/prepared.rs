//! Sites that begin further on, for tests that are not about uploads or a first deploy.
//!
//! The tests of one `make test` share that work in the folder `ETCD_HA_LAB_SHARED`. Without it, each does its own.

use crate::adoption::existing;
use crate::fixture::{Lab, releases};
use crate::members::node;
use crate::restore::backed_up;
use crate::site::{Inventory, Site, shell};
use crate::waiting::eventually;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

fn shared() -> Option<PathBuf> {
    // The user of a profile's controller cannot use these files.
    if std::env::var_os("LAB_PROFILE").is_some() {
        return None;
    }
    std::env::var_os("ETCD_HA_LAB_SHARED").map(PathBuf::from)
}

impl Site {
    /// Three hosts with a healthy cluster of the default inventory.
    pub fn deployed() -> Self {
        let site = Self::prepared("cluster", 3, |site| {
            site.run("deploy").exits(0).is_healthy(3);
            site
        });
        site.wait_until_healthy();
        site
    }

    /// One host with a healthy member of the default inventory.
    pub fn deployed_alone() -> Self {
        let site = Self::prepared("alone", 1, |site| {
            let site = site.with_release();
            site.run("deploy").exits(0).is_healthy(1);
            site
        });
        site.wait_until_healthy();
        site
    }

    /// Three healthy members with authentication. The user `root` has the password `secret`, which is in the file `root`.
    pub fn deployed_with_password() -> Self {
        let write_inventory = |site: &Self| {
            site.write_file("root", "secret");
            let sections = "auth: { enabled: true, password: { file: root } }\n".to_owned();
            site.write(&Inventory { sections, ..site.inventory(1..=3) });
        };
        let site = Self::prepared("password", 3, |site| {
            let site = site.with_release();
            write_inventory(&site);
            site.run("deploy").exits(0).is_healthy(3);
            site
        });
        write_inventory(&site);
        site.wait_until_healthy();
        site
    }

    /// Three healthy members of the default inventory, with the keys and the backup of [`backed_up`].
    pub fn deployed_with_backup() -> Self {
        let site = Self::prepared("backup", 3, |site| {
            let site = site.with_release();
            backed_up(&site, &site.inventory(1..=3));
            site
        });
        site.wait_until_healthy();
        site
    }

    /// Three members of the default version with Kubespray's units, and no inventory: the test adopts them.
    pub fn set_up_like_kubespray() -> Self {
        let site = Self::prepared("kubespray", 3, |site| {
            let version = site.version.clone();
            existing(site.with_release(), "kubespray", Some(&version))
        });
        shell(&site.path(""), "rm -f lab.yaml");
        for host in 1..=3 {
            let is_healthy = || site.lab.exec(&node(host), "/root/ctl endpoint health").status.success();
            eventually("the member serves", Duration::from_secs(60), is_healthy);
        }
        site
    }

    /// Hosts with the running cluster that `set_up` makes. Later calls with the same name get a copy of the disks and of
    /// the operator's subfolders instead. Each lab has its own addresses, and so its own original.
    pub fn prepared(name: &str, hosts: usize, set_up: impl FnOnce(Self) -> Self) -> Self {
        let Some(shared) = shared() else { return set_up(Self::up(hosts)) };
        let original_in = |id: u8| shared.join(format!("{name}-{id}"));
        // Other tests take the lowest free ID, so an original with a high one is the most likely to be free later.
        let mut ids: Vec<u8> = (1..=9).rev().collect();
        ids.sort_by_key(|id| !original_in(*id).exists());
        let lab = Lab::empty_preferring(&ids);
        let original = original_in(lab.id());
        let site = if original.exists() {
            lab.start(hosts, "bookworm", &[("LAB_FROM", original.to_str().unwrap())]);
            let site = Self::on(lab, hosts);
            shell(&site.path(""), &format!("cp -a '{}'/operator/* .", original.display()));
            site
        } else {
            lab.start(hosts, "bookworm", &[]);
            let site = set_up(Self::on(lab, hosts));
            site.power_off_and_save(&original);
            site.lab.start(hosts, "bookworm", &[]);
            site
        };
        for host in 1..=hosts {
            site.lab.read(&node(host), "systemctl start etcd multi-user.target");
        }
        site
    }

    /// Copies the hosts' disks and the operator's subfolders into a new folder, which appears only once it is complete.
    fn power_off_and_save(&self, folder: &Path) {
        let draft = tempfile::tempdir_in(folder.parent().unwrap()).unwrap().keep();
        self.lab.run(&["save", draft.to_str().unwrap()]);
        let operators_files = draft.join("operator");
        fs::create_dir(&operators_files).unwrap();
        shell(
            &self.path(""),
            &format!("for folder in */; do cp -a \"${{folder%/}}\" '{}'; done", operators_files.display()),
        );
        fs::rename(draft, folder).unwrap();
    }

    /// Three hosts with a healthy cluster of a particular version.
    pub fn deployed_with(version: &str) -> Self {
        let site = Self::up_with(3, version).with_release();
        site.run("deploy").exits(0).is_healthy(3);
        site
    }

    /// The same site with the default release on all hosts, as `stage_release` leaves it.
    pub fn with_release(self) -> Self {
        let version = self.version.clone();
        self.with_releases(&[&version])
    }

    pub fn with_releases(self, versions: &[&str]) -> Self {
        let Some(shared) = shared() else { return self };
        for version in versions {
            let script = format!(
                "set -e; umask 022; exec 9>{version}.lock; flock 9
                if [ ! -s {version}/.archive ]; then (
                  mkdir -p {version} cache; cd {version}; set -- '{releases}'/v{version}/*.tar.gz
                  tar -xzf \"$1\" --strip-components=1 --no-same-owner
                  {{ sha256sum \"$1\" | cut -d ' ' -f 1; stat -c '%n %s %Y %a' etcd*; }} >.archive
                ); fi
                for host in '{lab}'/node*/m; do mkdir -p \"$host/opt/etcd/releases\"; cp -a {version} \"$host/opt/etcd/releases\"; done",
                releases = releases().display(),
                lab = self.lab.folder().display(),
            );
            shell(&shared, &script);
        }
        std::os::unix::fs::symlink(shared.join("cache"), self.path("cache")).unwrap();
        self
    }
}
