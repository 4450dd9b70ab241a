//! Gives an etcdctl on a host the controller's credentials, through the input of its script.

use crate::fleet::scripts::ReadCredentialsScript;
use rpc::Access;
use zeroize::Zeroizing;

/// Returns shell code that reads the CA, certificate, key and login of `access` from stdin, for a later etcdctl in the same
/// script. The code has only their sizes, and no secret; [`input`] returns the bytes to send.
pub fn script(access: &Access) -> String {
    ReadCredentialsScript {
        ca_size: &access.ca.len(),
        certificate_size: &access.certificate.len(),
        key_size: &access.key.len(),
        has_login: &access.login.is_some(),
    }
    .text()
}

/// The beginning of its input.
pub fn input(access: &Access) -> Zeroizing<Vec<u8>> {
    let login = access.login.iter().flat_map(|login| [login.user.as_str(), ":", &login.password, "\n"]);
    let parts = [access.ca.as_str(), &access.certificate, &access.key].into_iter().chain(login);
    Zeroizing::new(parts.collect::<Vec<_>>().concat().into_bytes())
}
