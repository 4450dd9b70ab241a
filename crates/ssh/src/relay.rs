//! TCP connections from a host whose sshd forbids tunnels.

use common::boxed;
use tokio::io::AsyncReadExt as _;
use tokio::time::timeout;

use crate::{ErrorKind, Session, SshError, Tunnel};
use common::shell::quote;
use common::ssh_target::host_port;

/// Printed once the connection stands. A login profile may print something before it.
const CONNECTED: &str = "etcd-ha: connected";
/// The maximum output of a login profile.
const LONGEST: usize = 64 << 10;

/// Connects, and copies both directions until one of them ends. Of the programs that can do this, nearly every host has bash.
const SCRIPT: &str = "exec 2>/dev/null 4<&0 3<>\"/dev/tcp/$0/$1\" || exit; echo \"$2\"; cat <&4 >&3 & cat <&3 & wait -n; \
                      kill $(jobs -p)";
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
            Err(error) if error.is_tunnel_prohibited() => self.relay(host, port, error).await,
            opened => opened,
        }
    }

    /// `prohibited` is the error if the host lacks bash.
    async fn relay(&self, host: &str, port: u16, prohibited: SshError) -> Result<Tunnel, SshError> {
        let words = ["sh", "-c", START, SCRIPT, host, &port.to_string(), CONNECTED].map(quote);
        let mut stream = self.pipe(&words.join(" "), false).await?;
        let mut said = Vec::new();
        let answer = async {
            // Byte by byte, since what follows belongs to the connection.
            while said.len() < LONGEST
                && let Ok(byte) = stream.read_u8().await
            {
                said.push(byte);
                if said.ends_with(b"\n") && said[..said.len() - 1].ends_with(CONNECTED.as_bytes()) {
                    return true;
                }
            }
            false
        };
        let refused = |reason| {
            Err(self.0.error(ErrorKind::TunnelRefused { to: host_port(host, port), prohibited: false, reason }))
        };
        match timeout(self.0.limit, answer).await {
            Ok(true) => Ok(stream),
            // The shell's status for a missing program.
            Ok(false) if said.ends_with(b"127\n") => Err(prohibited),
            Ok(false) => refused("connect failed"),
            Err(_) => refused("no answer"),
        }
    }
}
