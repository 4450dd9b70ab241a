//! Copies of a PKI folder that have grown apart.

use super::Controller;
use pki::{ClientRequest, Passphrase, Pki, PkiError, Revocations, Settings};
use time::OffsetDateTime;

fn revoke(settings: &Settings, name: &str) -> Revocations {
    let (now, name) = (OffsetDateTime::now_utc(), name.parse::<pki::ClientName>().unwrap());
    if !name.is_admin() {
        let request = ClientRequest { name: name.clone(), common_name: None, lifetime: None, replace: false };
        pki::issue_client(settings, &request, None, now).unwrap();
    }
    pki::revoke(settings, &name, name.is_admin(), None, now).unwrap();
    Revocations::parse(std::fs::read(settings.dir.join("crl.der")).unwrap()).unwrap()
}

/// A folder, and the settings of a copy of it.
fn with_copy() -> (Controller, Settings) {
    let controller = Controller::new();
    controller.run();
    let copy = Settings { dir: controller.home.path().join("copy"), ..controller.settings.clone() };
    controller.sh(&format!("cp -a '{}' '{}'", controller.settings.dir.display(), copy.dir.display()));
    (controller, copy)
}

fn merged(settings: &Settings, list: &Revocations, passphrase: Option<&Passphrase>) -> Pki {
    let situation = pki::Situation { lists: vec![list.clone()], ..Default::default() };
    Pki::load_for_hosts(settings, "prod", &[], &situation, passphrase, OffsetDateTime::now_utc()).unwrap()
}

#[test]
fn a_longer_list_is_taken_as_it_is_and_others_are_signed_together() {
    let (controller, copy) = with_copy();
    let theirs = revoke(&controller.settings, "one");
    assert_eq!(*merged(&copy, &theirs, None).revocations(), theirs);

    let own = revoke(&copy, "two");
    let passphrase = Passphrase::new("secret".to_owned().into());
    pki::CaKey::read(&copy).unwrap().rewrite(None, passphrase.as_ref()).unwrap();
    assert!(matches!(merged(&copy, &theirs, None).persist(), Err(PkiError::NoPassphrase(_))));
    merged(&copy, &theirs, passphrase.as_ref()).persist().unwrap();
    let pki = merged(&copy, &theirs, None);
    assert_eq!((&pki.revocations().serials, pki.changes()), (&(&own.serials | &theirs.serials), &[][..]));
}

#[test]
fn a_revoked_admin_is_replaced_and_a_valid_one_of_another_kind_is_used() {
    let (controller, copy) = with_copy();
    let (list, now) = (revoke(&controller.settings, "admin"), OffsetDateTime::now_utc());
    let pki = merged(&copy, &list, None);
    assert!(matches!(pki.stored_admin(now), Err(PkiError::AdminRevoked(_))));
    assert!(!list.has(&pki.new_admin().unwrap().certificate));

    // `adopt` takes any certificate that the members accept.
    let request = ClientRequest { name: "found".parse().unwrap(), common_name: None, lifetime: None, replace: false };
    let found = pki::issue_client(&copy, &request, None, now).unwrap();
    std::fs::copy(&found.certificate, copy.dir.join("admin.pem")).unwrap();
    std::fs::copy(&found.key, copy.dir.join("admin-key.pem")).unwrap();
    let pki = merged(&copy, &list, None);
    assert_eq!(pki.stored_admin(now).unwrap().certificate, std::fs::read_to_string(found.certificate).unwrap());
}
