//! Errors of calls, and the search for their cause in the errors of the lower layers.

use common::error::paints;
use etcd::api::CallError;
use ssh::SshError;
use std::error::Error as StdError;

/// The error of a call whose tunnel through SSH failed.
pub fn tunnel_error(error: &SshError) -> CallError {
    let text = error.to_string();
    if error.is_tunnel_refused() {
        CallError::Tcp(text)
    } else if error.is_tunnel_prohibited() {
        CallError::Forbidden(text)
    } else {
        CallError::Ssh(text)
    }
}

/// The text of a member as a single line without control characters, of 1000 characters at most.
pub(super) fn printable(text: &str) -> String {
    text.chars().map(|c| if paints(c) { '\u{fffd}' } else { c }).take(1000).collect()
}

pub(super) fn transport_error(error: &tonic::transport::Error) -> CallError {
    for cause in chain(error) {
        if let Some(ssh) = cause.downcast_ref::<SshError>() {
            return tunnel_error(ssh);
        }
        if let Some(tls) = tls_error(cause) {
            return CallError::Tls(tls.to_string());
        }
    }
    CallError::Tcp(innermost(error))
}

pub(super) fn call_error(call: &'static str, error: &etcd_client::Error) -> CallError {
    match error {
        etcd_client::Error::GRpcStatus(status) => match status.source() {
            // An error that the member answers with has no cause on this side.
            None => CallError::Refused { call, message: printable(status.message()) },
            Some(source) => match chain(source).find_map(tls_error) {
                Some(tls) => CallError::Tls(tls.to_string()),
                None => CallError::Broken { call, reason: printable(&innermost(source)) },
            },
        },
        etcd_client::Error::TransportError(error) => transport_error(error),
        other => CallError::Refused { call, message: other.to_string() },
    }
}

fn chain<'a>(error: &'a (dyn StdError + 'static)) -> impl Iterator<Item = &'a (dyn StdError + 'static)> {
    std::iter::successors(Some(error), |&error| error.source())
}

fn innermost(error: &(dyn StdError + 'static)) -> String {
    chain(error).last().unwrap_or(error).to_string()
}

/// The TLS error that `error` is or wraps. [`std::io::Error::source`] skips the error that it wraps.
fn tls_error<'a>(error: &'a (dyn StdError + 'static)) -> Option<&'a rustls::Error> {
    error.downcast_ref().or_else(|| error.downcast_ref::<std::io::Error>()?.get_ref()?.downcast_ref())
}
