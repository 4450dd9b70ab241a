//! Certificates that others have issued, signed again.

use super::Controller;
use common::testing::installed;
use pki::Signers;
use std::fs;
use time::OffsetDateTime;

/// Two CAs with the same name, and an expired certificate of the first.
const FOUND: &str = "for ca in ca other; do
      openssl genpkey $ALGORITHM -out $ca.key 2>/dev/null
      openssl req -x509 -new -key $ca.key -subj /CN=etcd-ca -days 100 -out $ca.crt
    done
    openssl req -new -newkey rsa:2048 -nodes -keyout leaf.key -subj /O=Corp/CN=member -out leaf.csr
    printf 'subjectAltName=IP:10.0.0.1,DNS:*.corp\nextendedKeyUsage=serverAuth\n' >ext
    openssl x509 -req -in leaf.csr -CA ca.crt -CAkey ca.key -days -1 -extfile ext -out leaf.crt";

#[test]
fn an_expired_certificate_keeps_all_but_its_validity() {
    if !installed("openssl") {
        return;
    }
    for algorithm in ["RSA", "EC -pkeyopt ec_paramgen_curve:P-384", "ED25519"] {
        let mut controller = Controller::new();
        controller.settings.key_is_optional = true;
        controller.sh(&format!("ALGORITHM='-algorithm {algorithm}'; {FOUND}"));
        let read = |name: &str| fs::read_to_string(controller.home.path().join(name)).unwrap();
        let renewed = |ca: &str, key: &str, certificate: &str| {
            let found = [(read(ca), read(key).into())];
            Signers::new(&controller.settings, &found, None, OffsetDateTime::now_utc())
                .unwrap()
                .renewed(&read(certificate))
        };
        assert_eq!(renewed("other.crt", "other.key", "leaf.crt"), None, "another CA with that name");
        assert_eq!(renewed("ca.crt", "other.key", "leaf.crt"), None, "the key of another CA");
        assert_eq!(renewed("ca.crt", "ca.key", "ca.crt"), None, "the CA itself");

        fs::write(controller.home.path().join("new.crt"), renewed("ca.crt", "ca.key", "leaf.crt").unwrap()).unwrap();
        assert!(!controller.try_sh("openssl verify -CAfile ca.crt leaf.crt").0);
        controller.sh("openssl verify -purpose sslserver -CAfile ca.crt new.crt");
        let show = |file: &str, fields: &str| controller.sh(&format!("openssl x509 -noout -in {file} {fields}"));
        let kept = "-subject -serial -pubkey -ext subjectAltName,extendedKeyUsage";
        assert_eq!(show("new.crt", kept), show("leaf.crt", kept));
        assert_eq!(show("new.crt", "-enddate"), show("ca.crt", "-enddate"));
    }
}
