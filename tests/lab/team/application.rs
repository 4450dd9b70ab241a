//! A client of etcd with its own copy of its files, which no command of `etcd-ha` updates.

use super::colleague::Colleague;
use crate::site::Site;
use crate::writer::connect;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

/// Ends a write that hangs.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// An application that writes below `NAME/`.
pub struct Application<'a> {
    site: &'a Site,
    name: &'static str,
    /// Has the certificate and key under the admin's file names, which [`connect`] reads.
    pub folder: PathBuf,
}

impl<'a> Application<'a> {
    /// Has a colleague create the client's certificate and user, and copies the files.
    pub fn set_up(site: &'a Site, colleague: &Colleague<'_>, name: &'static str) -> Self {
        colleague.run(&format!("connect client --name {name} --prefix {name}/ --all-keys")).exits(0);
        Self::copy_files(site, colleague, name, "lab-ca.pem")
    }

    /// Copies the files that a colleague has for the client now. `ca_file` is a path in the colleague's home.
    pub fn copy_files(site: &'a Site, colleague: &Colleague<'_>, name: &'static str, ca_file: &str) -> Self {
        let folder = tempfile::tempdir_in(site.path("")).unwrap().keep();
        let clients = colleague.path("lab.pki/clients");
        fs::copy(colleague.path(ca_file), folder.join("ca.pem")).unwrap();
        fs::copy(clients.join(format!("{name}.pem")), folder.join("admin.pem")).unwrap();
        fs::copy(clients.join(format!("{name}-key.pem")), folder.join("admin-key.pem")).unwrap();
        Self { site, name, folder }
    }

    /// Writes a key through a new connection to one member.
    pub fn write_through(&self, host: usize) -> Result<(), String> {
        let write = async {
            let Some(mut client) = connect(&self.folder, &self.site.lab.address(host)).await else {
                return Err("no connection".to_owned());
            };
            match tokio::time::timeout(WRITE_TIMEOUT, client.put(format!("{}/served", self.name), "yes", None)).await {
                Ok(answer) => answer.map(drop).map_err(|error| error.to_string()),
                Err(timeout) => Err(timeout.to_string()),
            }
        };
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(write)
    }

    /// Checks that the member on each of these hosts accepts a write.
    #[track_caller]
    pub fn assert_is_served_by(&self, hosts: &[usize]) {
        for &host in hosts {
            assert_eq!(self.write_through(host), Ok(()), "`{}` cannot write through host {host}", self.name);
        }
    }
}
