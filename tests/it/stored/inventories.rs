//! The inventories of the releases.

use super::{RELEASES, files, fixture};
use model::inventory::Inventory;
use operations::files::{load_inventory, parse_inventory};
use semver::Version;
use std::path::Path;

fn parsed(text: &str) -> Inventory {
    parse_inventory(Path::new("prod.yaml"), &format!("cluster: prod\n{text}\n")).unwrap()
}

#[test]
fn all_load_with_their_meaning() {
    for release in RELEASES {
        let folder = fixture(release).join("inventories");
        let hosts: Vec<usize> = files(&folder).iter().map(|file| load_inventory(file).unwrap().hosts.len()).collect();
        assert_eq!(hosts, [5, 3, 3, 1, 3], "{release}");
    }
    let prod = load_inventory(&fixture("first/inventories/prod.yaml")).unwrap();
    assert_eq!(prod.pki.dir, fixture("first/inventories/prod.pki"));
    assert_eq!(prod.hosts[2].paths.config, "/app/allblue/etcd/config");
    assert_eq!(prod.hosts[2].settings["quota-backend-bytes"], "8589934592");
}

#[test]
fn members_keep_names_that_got_a_meaning_later() {
    let inventory = parsed("hosts: [{ name: leader, address: 10.0.0.1 }, { name: root, address: 10.0.0.2 }]");
    assert!(inventory.warnings[0].starts_with("replace the member `root`"), "{:?}", inventory.warnings);
}

#[test]
fn settings_without_a_version_are_checked_against_that_of_the_cluster() {
    let hosts = "hosts: [{ name: a, address: 10.0.0.1 }]";
    let (older, newer) = (Version::new(3, 5, 16), Version::new(3, 6, 5));
    let renamed = parsed(&format!("etcd: {{ settings: {{ corrupt-check-time: 5m }} }}\n{hosts}"));
    for (version, name) in [(&older, "experimental-corrupt-check-time"), (&newer, "corrupt-check-time")] {
        let kept = renamed.keeping(version).unwrap();
        assert_eq!((&kept.version, kept.hosts[0].settings.contains_key(name)), (version, true));
    }
    let new = parsed(&format!("etcd: {{ settings: {{ feature-gates: AllBeta=true }} }}\n{hosts}"));
    assert!(new.keeping(&newer).is_ok() && new.keeping(&older).is_err());
    let named = parsed(&format!("etcd: {{ version: 3.5.16 }}\n{hosts}"));
    assert_eq!(named.keeping(&newer).unwrap().version, older);
}
