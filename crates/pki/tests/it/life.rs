//! Renewal, revocation and rotation in the PKI folder.

use super::Controller;
use super::external::chain;
use common::testing::installed;
use pki::{
    ClientRequest, PkiError, Stage, Trusted, begin_rotation, end_rotation, enter_stage, issue_client, renew_ca, revoke,
};
use sha2::{Digest as _, Sha256};
use std::fs;
use std::time::Duration as StdDuration;
use time::Duration;

impl Controller {
    fn trusted(&self) -> Trusted {
        let clients = self.load().unwrap().ca_pem().to_owned();
        Trusted {
            files: [data_encoding::HEXLOWER.encode(&Sha256::digest(&clients))].into(),
            clients,
            ..Trusted::default()
        }
    }

    fn client(&self, name: &str, common_name: &str, days: Option<u64>) {
        let lifetime = days.map(|days| StdDuration::from_secs(days * 86_400));
        let request = ClientRequest {
            name: name.parse().unwrap(),
            common_name: Some(common_name.into()),
            lifetime,
            replace: true,
        };
        issue_client(&self.settings, &request, None, self.now).unwrap();
    }

    fn enter(&self, stages: &[Stage]) {
        // Each step can be repeated.
        for stage in stages.iter().flat_map(|stage| [stage; 2]) {
            enter_stage(&self.settings, *stage, None, self.now).unwrap();
            self.run();
        }
    }

    fn verifies(&self, ca: &str, file: &str) -> bool {
        self.try_sh(&format!("openssl verify -CAfile {ca} prod.pki/{file}")).0
    }
}

#[test]
fn a_renewed_ca_keeps_its_certificates_also_if_others_have_made_it() {
    if !installed("openssl") {
        return;
    }
    for key in ["rsa:2048 -sha512", "ec -pkeyopt ec_paramgen_curve:P-256", "ed25519"] {
        let mut controller = Controller::new();
        controller.sh(&format!(
            "mkdir -m 700 prod.pki; openssl req -x509 -newkey {key} -nodes -keyout prod.pki/ca-key.pem -out prod.pki/ca.pem \
             -subj /DC=com/DC=example/CN=theirs -days 10
             openssl req -newkey ed25519 -nodes -keyout leaf.key -subj /CN=leaf | openssl x509 -req -days 5000 -out prod.pki/leaf.crt \
             -CA prod.pki/ca.pem -CAkey prod.pki/ca-key.pem -extfile /dev/fd/3 3<<END\nauthorityKeyIdentifier=keyid,issuer:always\nEND"
        ));
        controller.now = time::OffsetDateTime::now_utc();
        controller.run();
        let members = controller.trusted();
        controller.now += Duration::days(20);
        assert!(controller.refusal().is_expired_ca());
        renew_ca(&controller.settings, &members, None, controller.now).unwrap();
        controller.sh(&format!(
            "openssl verify -check_ss_sig -attime {} -CAfile prod.pki/ca.pem prod.pki/leaf.crt",
            controller.now.unix_timestamp()
        ));
        assert_eq!(pki::former_cas(&controller.settings).unwrap(), members.files);
    }
}

#[test]
fn a_ca_is_only_renewed_if_it_is_ours_and_the_members() {
    if !installed("openssl") {
        return;
    }
    let (own, other) = (Controller::new(), Controller::with_external_ca(&chain("CA:TRUE", "CA:TRUE")));
    own.run();
    other.run();
    let before = own.files();
    assert!(matches!(renew_ca(&own.settings, &other.trusted(), None, own.now), Err(PkiError::NotTrusted(_))));
    assert!(matches!(
        begin_rotation(&own.settings, "prod", &other.trusted(), None, own.now),
        Err(PkiError::NotTrusted(_))
    ));
    assert!(matches!(renew_ca(&other.settings, &other.trusted(), None, other.now), Err(PkiError::IssuedElsewhere(_))));
    assert_eq!(own.files(), before);
}

#[test]
fn a_rotation_keeps_what_the_clients_are_and_when_they_end() {
    if !installed("openssl") {
        return;
    }
    let controller = Controller::new();
    controller.run();
    controller.client("nameless", "", None);
    controller.client("guest", "someone", Some(2));
    let about = || {
        controller.sh("for one in prod.pki/clients/guest.pem prod.pki/clients/nameless.pem; do openssl x509 -noout -subject -enddate -in $one; done")
    };
    let before = about();
    controller.sh("cp prod.pki/ca.pem old.pem");
    begin_rotation(&controller.settings, "prod", &controller.trusted(), None, controller.now).unwrap();
    controller.enter(&[Stage::Clients]);
    assert!(controller.verifies("old.pem", "node01-peer.pem") && !controller.verifies("old.pem", "clients/guest.pem"));
    assert!(
        ["node01-peer.pem", "clients/guest.pem", "admin.pem"]
            .iter()
            .all(|file| controller.verifies("prod.pki/ca.pem", file))
    );
    controller.enter(&[Stage::Switch, Stage::Drop]);
    (0..2).for_each(|_| end_rotation(&controller.settings).unwrap());

    assert_eq!((about(), controller.run()), (before, Vec::new()));
    assert!(
        controller.verifies("prod.pki/ca.pem", "node01-peer.pem") && !controller.verifies("old.pem", "node01-peer.pem")
    );
    assert_eq!(controller.sh("grep -c BEGIN prod.pki/ca.pem; cmp old.pem prod.pki/retired/*/ca.pem"), "1\n");
}

#[test]
fn an_abort_brings_the_old_files_back_but_no_revoked_client() {
    if !installed("openssl") {
        return;
    }
    let controller = Controller::new();
    controller.run();
    for name in ["kept", "thief"] {
        controller.client(name, name, None);
    }
    let read = || {
        ["ca.pem", "admin.pem", "clients/kept.pem", "clients/kept-key.pem"]
            .map(|file| fs::read(controller.path(file)).unwrap())
    };
    let serial = || {
        controller.sh("openssl x509 -noout -serial -in prod.pki/clients/thief.pem | cut -d = -f 2").trim().to_owned()
    };
    let (before, old) = (read(), serial());
    begin_rotation(&controller.settings, "prod", &controller.trusted(), None, controller.now).unwrap();
    controller.enter(&[Stage::Clients]);
    controller.client("later", "later", None);
    let new = serial();
    revoke(&controller.settings, &"thief".parse().unwrap(), false, None, controller.now).unwrap();
    controller.enter(&[Stage::Abort]);
    end_rotation(&controller.settings).unwrap();

    assert_eq!((read(), controller.run()), (before, Vec::new()));
    assert_eq!(pki::client_names(&controller.settings).unwrap(), ["admin", "kept"]);
    assert_eq!(controller.load().unwrap().revocations().serials, [old, new].into());
}
