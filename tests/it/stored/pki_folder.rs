//! The PKI folders of the releases. Their certificates are signed again for new keys, with all their names and extensions.

use super::{Home, NEWER, RELEASES};
use common::testing::installed;
use operations::files::load_inventory;
use pki::{Passphrase, Pki};
use std::fs;
use std::process::Command;

const NEW_KEYS: &str = r#"
    umask 077; chmod 700 . clients
    for file in ca.pem admin.pem node*.pem clients/app.pem; do
      key=${file%.pem}-key.pem
      openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "$key"
      if [ "$file" = ca.pem ]; then
        openssl x509 -in ca.pem -key "$key" -days 3650 -out signed
      else
        openssl x509 -in "$file" -x509toreq -copy_extensions copyall -key "$key" |
          openssl x509 -req -copy_extensions copyall -CA ca.pem -CAkey ca-key.pem -days 3649 -out signed
      fi
      mv signed "$file"
    done
"#;

fn shell(home: &Home, script: &str) {
    let output = Command::new("sh").args(["-ec", script]).current_dir(home.path("lab.pki")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

fn home_of(release: &str) -> Home {
    let home = Home::new();
    home.put(&format!("{release}/pki"), "lab.pki");
    home.put(&format!("{release}/pki/clients"), "lab.pki/clients");
    shell(&home, NEW_KEYS);
    home
}

#[test]
fn nothing_is_issued_again() {
    if !installed("openssl") {
        return;
    }
    for (release, n) in RELEASES.into_iter().zip(1..) {
        let home = home_of(release);
        let now = time::OffsetDateTime::now_utc();
        let mut inventory = load_inventory(&home.path("lab.yaml")).unwrap();
        let host = &mut inventory.hosts[0];
        (host.name, host.address) = (format!("node0{n}"), format!("10.19.9.{}", 54 + n));
        let members = [hosts::fleet::certificate_names(host)];
        let changes = |settings: &pki::Settings, passphrase: Option<&Passphrase>| {
            Pki::load_or_issue(settings, "lab", &members, passphrase, now).unwrap().changes().to_vec()
        };
        let own = &inventory.pki;
        assert_eq!(changes(own, None), [], "{release}");
        assert_eq!(pki::show(own, now).unwrap().len(), 5);
        assert!(pki::client_names(own).unwrap().contains(&"app".to_owned()));

        shell(&home, "mv ca-key.pem ../key; cp ca.pem ../cert");
        let external = pki::Settings { external_ca: Some((home.path("cert"), home.path("key"))), ..own.clone() };
        assert_eq!(changes(&external, None), [], "{release}");

        shell(&home, "umask 077; openssl pkcs8 -topk8 -scrypt -in ../key -passout pass:secret -out ca-key.pem");
        assert_eq!(changes(own, Passphrase::new("secret".to_owned().into()).as_ref()), [], "{release}");
    }
}

#[test]
fn a_newer_folder_is_refused_and_kept() {
    if !installed("openssl") {
        return;
    }
    let home = home_of("first");
    fs::write(home.path("lab.pki/format"), "2\n").unwrap();
    shell(&home, "cp -R . ../before");
    for line in ["certs show", "certs issue --name other", "certs decrypt-ca"] {
        home.says(line, 4, &["lab.pki` is a PKI folder", NEWER]);
    }
    shell(&home, "diff -r . ../before");
}
