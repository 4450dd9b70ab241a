//! SSH connections to a server in this process, compared with OpenSSH's programs if they are installed.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stderr)]

mod agent;
mod connect;
mod exec;
mod host_certificates;
mod known_hosts;
mod login;
mod login_rules;
mod parked;
mod pins;
mod route;
mod security_key;
pub mod server;
mod tunnel;

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use common::testing::installed;
use russh::keys::PrivateKey;
use russh::keys::ssh_key::LineEnding;
use ssh::{ConfigFile, Connector, Credentials, Session, SshError, Target};
use tempfile::TempDir;

use server::{Behaviour, Line, Server, new_key};

/// A server, and the files and settings to log in there.
struct Fixture {
    server: Server,
    folder: TempDir,
    target: Target,
    credentials: Credentials,
}

impl Fixture {
    async fn new(behaviour: Behaviour) -> Self {
        let server = Server::start(behaviour).await;
        let folder = tempfile::tempdir().unwrap();
        let identity = folder.path().join("id");
        write_key(&identity, &new_key());
        let known_hosts = folder.path().join("known_hosts");
        fs::write(&known_hosts, server.known_hosts_line()).unwrap();
        let target = Target {
            port: Some(server.address.port()),
            user: Some("ops".to_owned()),
            identity: vec![identity],
            known_hosts: vec![known_hosts],
            config: ConfigFile::None,
            keepalive: Some(Duration::from_secs(15)),
            ..Target::new("127.0.0.1", "127.0.0.1")
        };
        Self { server, folder, target, credentials: Credentials::default() }
    }

    async fn connect(&self) -> Result<Session, SshError> {
        self.connect_to(&self.target).await
    }

    async fn connect_to(&self, target: &Target) -> Result<Session, SshError> {
        Connector::new(self.credentials.clone()).connect(target).await
    }

    async fn session(&self) -> Session {
        self.connect().await.unwrap()
    }

    /// The target behind `line`. Adds its host key to known_hosts.
    fn target_over(&self, line: &Line) -> Target {
        let target = Target { port: Some(line.address.port()), ..self.target.clone() };
        let (direct, over) = (self.server.address.port().to_string(), line.address.port().to_string());
        let known = self.server.known_hosts_line().replace(&direct, &over);
        fs::write(&target.known_hosts[0], known).unwrap();
        target
    }

    /// Uses an ssh_config with this content.
    fn configure(&mut self, text: &str) {
        let path = self.path("ssh_config");
        fs::write(&path, text).unwrap();
        self.target.config = ConfigFile::File(path);
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }
}

fn write_key(path: &Path, key: &PrivateKey) {
    fs::write(path, key.to_openssh(LineEnding::LF).unwrap()).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
}
