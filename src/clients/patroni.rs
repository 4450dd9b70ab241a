//! The configuration of Patroni, and its user in etcd.

use super::files::copies;
use super::users::{Login, User};
use crate::inventory::{Host, Inventory};
use etcd::client::{Rights, url_host};
use pki::{ClientName, PkiError};
use rand::distr::{Alphanumeric, SampleString as _};
use std::io;
use std::path::Path;

const CA: &str = "/etc/patroni/etcd/ca.pem";
const CERTIFICATE: &str = "/etc/patroni/etcd/cert.pem";
const KEY: &str = "/etc/patroni/etcd/key.pem";
/// The beginning of the line with the password.
const PASSWORD: &str = "  password: ";
const PASSWORD_LENGTH: usize = 32;

/// The user who may use the keys below `keys`. It keeps the password of an earlier run.
pub fn user(inventory: &Inventory, name: &ClientName, keys: String) -> Result<User, PkiError> {
    let file = pki::client_files(&inventory.pki, name).certificate.with_extension("yaml");
    let old = old_password(&file)?;
    let is_new = old.is_none();
    let password = old.unwrap_or_else(|| Alphanumeric.sample_string(&mut rand::rng(), PASSWORD_LENGTH));
    let configuration = format!("{}  username: {name}\n{PASSWORD}{password}\n", configuration(inventory, name));
    let login = Some(Login { password, is_new, file, configuration });
    Ok(User { name: name.to_string(), login, rights: Rights::Keys(keys) })
}

/// The beginning of the keys that Patroni uses.
pub fn keys(namespace: &str, scope: Option<&str>) -> String {
    let parts = [namespace, scope.unwrap_or_default()].map(|part| part.trim_matches('/'));
    let keys: String = parts.iter().filter(|part| !part.is_empty()).map(|part| format!("/{part}")).collect();
    keys + "/"
}

/// The password in the configuration that an earlier run wrote.
fn old_password(file: &Path) -> Result<Option<String>, PkiError> {
    match std::fs::read_to_string(file) {
        Ok(text) => Ok(text.lines().find_map(|line| line.strip_prefix(PASSWORD)).map(str::to_owned)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(PkiError::Read { path: file.to_owned(), source }),
    }
}

/// Patroni takes hosts without `https://`, and refuses them with it.
pub fn configuration(inventory: &Inventory, name: &ClientName) -> String {
    let copies = copies(inventory, name, "every Patroni node, readable by Patroni's user", [CA, CERTIFICATE, KEY]);
    let host = |host: &Host| format!("    - \"{}:{}\"\n", url_host(&host.address), host.client_port);
    let hosts: String = inventory.hosts.iter().map(host).collect();
    if !inventory.serves_https() {
        return format!("etcd3:\n  protocol: http\n  hosts:\n{hosts}");
    }
    if let Some(ca) = inventory.only_ca() {
        let copy = format!("# Copy {} to {CA} on every Patroni node.", ca.display());
        return format!("{copy}\netcd3:\n  protocol: https\n  hosts:\n{hosts}  cacert: {CA}\n");
    }
    format!("{copies}etcd3:\n  protocol: https\n  hosts:\n{hosts}  cacert: {CA}\n  cert: {CERTIFICATE}\n  key: {KEY}\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::files::example;

    #[test]
    fn keys_are_below_the_namespace_and_the_scope() {
        for (namespace, scope, expected) in [
            ("/service/", None, "/service/"),
            ("service", Some("pg-main"), "/service/pg-main/"),
            ("/db/prod", Some("/main/"), "/db/prod/main/"),
            ("/", Some("main"), "/main/"),
            ("/", None, "/"),
        ] {
            assert_eq!(keys(namespace, scope), expected);
        }
    }

    #[test]
    fn names_hosts_without_a_scheme() {
        let (inventory, name) = example();
        assert_eq!(
            configuration(&inventory, &name),
            "# Copy these files to every Patroni node, readable by Patroni's user only:
#   prod.pki/ca.pem             /etc/patroni/etcd/ca.pem
#   prod.pki/clients/c.pem      /etc/patroni/etcd/cert.pem
#   prod.pki/clients/c-key.pem  /etc/patroni/etcd/key.pem
# To test them: `etcd-ha etcdctl -i prod.yaml --client c endpoint health`
etcd3:
  protocol: https
  hosts:
    - \"192.0.2.1:2379\"
    - \"[fd00::2]:2379\"
  cacert: /etc/patroni/etcd/ca.pem
  cert: /etc/patroni/etcd/cert.pem
  key: /etc/patroni/etcd/key.pem
"
        );
    }
}
