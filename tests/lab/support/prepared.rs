//! Sites that begin further on, for tests that are not about uploads or a first deploy.
//!
//! The tests of one `make test` share that work in the folder `ETCD_HA_LAB_SHARED`. Without it, each does its own.

use crate::fixture::{Lab, releases};
use crate::members::node;
use crate::site::{Site, shell};
use std::fs;
use std::path::PathBuf;

fn shared() -> Option<PathBuf> {
    // The user of a profile's controller cannot use these files.
    if std::env::var_os("LAB_PROFILE").is_some() {
        return None;
    }
    std::env::var_os("ETCD_HA_LAB_SHARED").map(PathBuf::from)
}

impl Site {
    /// Three hosts with a healthy cluster of the default inventory. Each lab has its own addresses, and so its own original.
    pub fn deployed() -> Self {
        let lab = Lab::empty();
        let saved = shared().map(|shared| shared.join(format!("cluster-{}", lab.id())));
        let from = saved.as_ref().filter(|saved| saved.exists()).map(|saved| saved.to_str().unwrap());
        lab.start(3, "bookworm", from.map(|from| ("LAB_FROM", from)).as_slice());
        let site = Self::on(lab, 3);
        if let Some(from) = from {
            shell(&site.path(""), &format!("cp -a '{from}/lab.pki' '{from}/state' '{from}/cache' ."));
        } else {
            site.run("deploy").exits(0).is_healthy(3);
            let Some(saved) = saved else { return site };
            let new = tempfile::tempdir_in(saved.parent().unwrap()).unwrap().keep();
            site.lab.run(&["save", new.to_str().unwrap()]);
            shell(&site.path(""), &format!("cp -a lab.pki state cache '{}'", new.display()));
            fs::rename(new, saved).unwrap();
            site.lab.start(3, "bookworm", &[]);
        }
        for host in 1..=3 {
            site.lab.read(&node(host), "systemctl start etcd multi-user.target");
        }
        site.wait_until_healthy();
        site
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
