//! Lets a caller end the wait for a host that gives no sign of life.

use crate::{ErrorKind, Hop, Peer, SshError};
use futures::future::BoxFuture;
use std::time::Duration;

/// Follows the TCP handshake with a host. Name resolution, the login on a jump host, and all later steps keep their own limits.
pub trait Watch: Sync {
    /// Called when the handshake begins. Returns when the caller gives up, with the time for which the host has been silent.
    fn wait_for_silence<'a>(&'a self, hop: &'a Hop) -> BoxFuture<'a, Duration>;

    /// Called if the host accepts or refuses the connection.
    fn note_answer(&self);
}

/// Waits for the TCP `handshake` with `peer`, unless `watch` gives up before.
pub(super) async fn watch_handshake<T>(
    watch: Option<&dyn Watch>,
    hop: &Hop,
    peer: &Peer,
    handshake: impl Future<Output = Result<T, SshError>>,
) -> Result<T, SshError> {
    let Some(watch) = watch else { return handshake.await };
    let result = tokio::select! {
        biased;
        result = handshake => result,
        silent_for = watch.wait_for_silence(hop) => Err(ErrorKind::TcpTimeout(silent_for).on(peer)),
    };
    if matches!(result, Ok(_) | Err(SshError { kind: ErrorKind::Refused, .. })) {
        watch.note_answer();
    }
    result
}
