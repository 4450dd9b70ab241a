//! The new CA of a rotation, if a command prints the CA key. The user has to store the new key before any member trusts it.

use super::error::PkiError;
use super::folder::Folder;
use super::passphrase::Passphrase;
use super::rotating::create_successor;
use super::settings::{CA_CERTIFICATE, CA_KEY, Settings};
use super::trust::has_key_of;
use time::OffsetDateTime;

/// The subfolder in which a new CA waits for the user.
const NEXT_CA: &str = "next-ca";

/// Succeeds only if the inventory names a CA that the members do not trust yet, and its command prints that CA's key.
/// While the inventory still names the present CA, this creates a new one, and fails with the steps to store it.
pub(super) fn require_stored_ca(
    settings: &Settings,
    cluster: &str,
    trusted_by_members: &str,
    passphrase: Option<&Passphrase>,
    now: OffsetDateTime,
) -> Result<(), PkiError> {
    let folder = Folder::open(&settings.dir)?;
    let names_present_ca = match settings.authority(None, now) {
        Ok(named_ca) => has_key_of(trusted_by_members, &named_ca.certificate),
        Err(error) if error.is_expired_ca() => true,
        Err(error) => return Err(error),
    };
    if names_present_ca {
        write_next_ca(settings, cluster, &folder, trusted_by_members, now)?;
        return Err(PkiError::NewCaNotStored {
            folder: folder.file(NEXT_CA),
            ca_cert: settings.ca_files().certificate,
        });
    }
    let stored_ca = settings.signer(passphrase, now)?;
    let waiting_ca = folder.sub(NEXT_CA).read(CA_CERTIFICATE)?.unwrap_or_default();
    if has_key_of(&waiting_ca, &stored_ca.certificate) {
        folder.remove_folder(NEXT_CA)?;
    }
    Ok(())
}

/// Creates a new CA in the PKI folder, unless one from an earlier run still waits there to be stored.
fn write_next_ca(
    settings: &Settings,
    cluster: &str,
    folder: &Folder,
    trusted_by_members: &str,
    now: OffsetDateTime,
) -> Result<(), PkiError> {
    let place = folder.sub(NEXT_CA);
    let earlier_ca = settings.with_ca(place.file(CA_CERTIFICATE), place.file(CA_KEY)).authority(None, now);
    if earlier_ca.is_ok_and(|ca| !has_key_of(trusted_by_members, &ca.certificate)) {
        return Ok(());
    }
    let (_authority, files) = create_successor(settings, cluster, None, now)?;
    folder.create_if_missing()?;
    place.write(&[], &files)
}
