//! Gives an etcdctl on a host the controller's credentials, through the input of its script.

use model::host::with_parameters;
use rpc::Access;
use zeroize::Zeroizing;

/// The beginning of the script.
pub fn script(access: &Access) -> String {
    with_parameters(
        &[
            ("CA_SIZE", &access.ca.len()),
            ("CERTIFICATE_SIZE", &access.certificate.len()),
            ("KEY_SIZE", &access.key.len()),
            ("HAS_LOGIN", &access.login.is_some()),
        ],
        include_str!("credentials_input.sh"),
    )
}

/// The beginning of its input.
pub fn input(access: &Access) -> Zeroizing<Vec<u8>> {
    let login = access.login.iter().flat_map(|login| [login.user.as_str(), ":", &login.password, "\n"]);
    let parts = [access.ca.as_str(), &access.certificate, &access.key].into_iter().chain(login);
    Zeroizing::new(parts.collect::<Vec<_>>().concat().into_bytes())
}
