//! An SSH client on top of russh that reads the same files as OpenSSH.
//!
//! ```text
//! Target ─▶ route ─▶ connect ─▶ Session ──▶ exec    a command: input, output and exit status
//!  (ssh_config,  (TCP or jump host,   ├─▶ start   a command whose output is read as it arrives
//!   defaults)     key exchange,       ├─▶ pipe    a command's stdin and stdout as a stream
//!                 host key, login)    └─▶ tunnel  a TCP connection from the host to any address
//! ```
//!
//! One [`Session`] is one TCP connection that a run reuses: commands and tunnels are channels on it.
//! No call blocks forever. Keepalives detect a dead connection, also during an upload, and each step
//! of connecting has a time limit.

mod algorithms;
mod auth;
mod bandwidth;
mod cache;
mod client;
mod config;
mod connect;
mod connection;
mod connector;
mod dial;
mod distance;
mod error;
mod exec;
mod further;
mod hop;
mod host_key;
mod input;
mod parked;
mod peer;
mod prompt;
mod proxy;
mod quick_ack;
mod relay;
mod route;
mod running;
mod session;
mod settings;
mod text;
pub mod timing;
mod transport;
mod watch;

pub use auth::{Attempt, AuthFailure, Credential, Credentials, Outcome, Unusable};
pub use bandwidth::Bandwidth;
pub use common::shell::quote;
pub use common::ssh_target::{ConfigFile, HostKeyChecking, JumpHost, Target};
pub use connector::Connector;
pub use error::{ErrorKind, Loss, SshError};
pub use exec::{Dialogue, Limits, Manner, Output, Turn};
pub use hop::{Algorithms, Hop, HostKeys, KnownName, Login, Proxy};
pub use host_key::{
    CertificateFault, ChangedHostKey, HostKeyFacts, HostKeyStatus, PresentedKey, RevokedHostKey, known_lines,
};
pub use input::{Input, Progress};
pub use peer::Peer;
pub use prompt::{Prompt, Question, Secret};
pub use relay::Relay;
pub use route::Route;
pub use running::{Running, Said, Status};
pub use russh::MethodKind as Method;
pub use session::{Pipe, Session, Tunnel};
pub use settings::{Setting, Source};
pub use watch::Watch;
