//! TCP connections from a host whose sshd forbids tunnels.

use super::connection::NO_ANSWER;
use common::boxed;
use tokio::io::AsyncReadExt as _;
use tokio::io::AsyncWriteExt as _;
use tokio::time::timeout;

use crate::{ErrorKind, Session, SshError, Tunnel};
use common::shell::quote;
use common::ssh_target::host_port;

/// Printed once the relay runs. A login profile may print something before it.
const STARTED: &str = "etcd-ha: relay";
/// The maximum output of a login profile.
const LONGEST: usize = 64 << 10;

/// Connects after an empty line, confirms that with another, and copies both directions until one of them ends. Of the programs
/// that can do this, nearly every host has bash.
const SCRIPT: &str = "echo \"$2\"; read -r _ && exec 2>/dev/null 4<&0 3<>\"/dev/tcp/$0/$1\" || exit; echo; \
                      cat <&4 >&3 & cat <&3 & wait -n; kill $(jobs -p)";
/// Runs [`SCRIPT`], and says if there is no bash.
const START: &str = "bash -c \"$0\" \"$@\" || [ $? != 127 ] || echo 127";

impl Session {
    /// Opens a TCP connection from the host, like [`tunnel`](Self::tunnel). If the settings of sshd forbid tunnels, a command on
    /// the host connects. That is no way around a rule: a user who may run commands there may also connect.
    ///
    /// # Errors
    /// The errors of [`tunnel`](Self::tunnel).
    #[boxed]
    pub async fn reach(&self, host: &str, port: u16) -> Result<Tunnel, SshError> {
        match self.tunnel(host, port).await {
            Err(error) if error.is_tunnel_prohibited() => self.relay(host, port, error).await?.connect().await,
            opened => opened,
        }
    }

    /// Starts a relay, which may take another login. It does not connect yet, so no error says anything about the port.
    ///
    /// # Errors
    /// The host does not start the command. `prohibited` if it lacks bash.
    #[boxed]
    pub async fn relay(&self, host: &str, port: u16, prohibited: SshError) -> Result<Relay, SshError> {
        let words = ["sh", "-c", START, SCRIPT, host, &port.to_string(), STARTED].map(quote);
        let mut stream = self.pipe(&words.join(" "), false).await?;
        let mut said = Vec::new();
        let answer = async {
            while said.len() < LONGEST
                && let Ok(byte) = stream.read_u8().await
            {
                said.push(byte);
                if said.ends_with(b"\n") && said[..said.len() - 1].ends_with(STARTED.as_bytes()) {
                    return true;
                }
            }
            false
        };
        match timeout(self.0.limit, answer).await {
            Ok(true) => Ok(Relay { session: self.clone(), stream, to: host_port(host, port) }),
            // The shell's status for a missing program.
            Ok(false) if said.ends_with(b"127\n") => Err(prohibited),
            Ok(false) => Err(self.0.error(ErrorKind::ExecRefused)),
            Err(_) => Err(self.0.error(ErrorKind::ChannelRefused(NO_ANSWER))),
        }
    }
}

/// A command on a host that is ready to open a TCP connection.
#[derive(Debug)]
pub struct Relay {
    session: Session,
    stream: Tunnel,
    to: String,
}

impl Relay {
    /// # Errors
    /// [`ErrorKind::TunnelRefused`] if nothing listens there.
    pub async fn connect(self) -> Result<Tunnel, SshError> {
        let Self { session, mut stream, to } = self;
        let confirmed = async {
            stream.write_all(b"\n").await?;
            stream.read_u8().await
        };
        let reason = match timeout(session.0.limit, confirmed).await {
            Ok(Ok(b'\n')) => return Ok(stream),
            Ok(Err(error)) if error.kind() == std::io::ErrorKind::ConnectionAborted => return Err(session.0.lost()),
            Ok(_) => "connect failed",
            Err(_) => NO_ANSWER,
        };
        Err(session.0.error(ErrorKind::TunnelRefused { to, prohibited: false, reason }))
    }
}
