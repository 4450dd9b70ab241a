//! Inventories on this machine: files that cannot be read, and local paths.

use common::error::{Error, ExitStatus};
use operations::files::{load_inventory, parse_inventory};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

#[test]
fn local_paths_start_at_the_inventory_or_at_home() {
    let text = "cluster: prod
release: { archive: './etcd-v{version}.tar.gz', sha256: { arm64: 0123456789ABCDEF0123456789ABCDEF0123456789ABCDEF0123456789ABCDEF } }
pki: { dir: certs, ca_cert: ../ca.pem, ca_key: /keys/ca.pem }
ssh: { identity: ~/.ssh/id }
hosts: [ { name: node01, address: 10.0.0.1 } ]
";
    let inventory = parse_inventory(Path::new("/srv/inv/prod.yaml"), text).unwrap();
    assert_eq!(
        inventory.release,
        release::Source::Archive {
            path: "/srv/inv/./etcd-v{version}.tar.gz".into(),
            sha256: BTreeMap::from([(release::Arch::Arm64, "0123456789abcdef".repeat(4))]),
        }
    );
    assert_eq!(inventory.pki.dir, Path::new("/srv/inv/certs"));
    assert_eq!(inventory.pki.external_ca, Some(("/srv/inv/../ca.pem".into(), "/keys/ca.pem".into())));
    let home = PathBuf::from(std::env::var_os("HOME").unwrap());
    assert_eq!(inventory.hosts[0].ssh.identity, [home.join(".ssh/id")]);
}

#[test]
fn files_that_cannot_be_read_as_text() {
    let folder = tempfile::tempdir().unwrap();
    let said = |name: &str| {
        let error = Error::from(load_inventory(&folder.path().join(name)).unwrap_err());
        assert_eq!(error.exit(), ExitStatus::Usage);
        error.render().replace(folder.path().to_str().unwrap(), "DIR")
    };
    std::fs::write(folder.path().join("latin1.yaml"), b"cluster: prod\n# caf\xe9\n").unwrap();
    std::fs::write(folder.path().join("huge.yaml"), vec![b'#'; (1 << 20) + 1]).unwrap();
    std::fs::create_dir(folder.path().join("folder.yaml")).unwrap();
    assert_eq!(
        said("latin1.yaml"),
        "error: cannot read inventory `DIR/latin1.yaml`\n  caused by: it is not UTF-8 text (byte 19, line 2)\n\nhint: save the file as UTF-8, for example with `iconv -t UTF-8`\n"
    );
    assert_eq!(
        said("huge.yaml"),
        "error: cannot read inventory `DIR/huge.yaml`\n  caused by: it is larger than the 1 MiB limit for such a file\n"
    );
    assert_eq!(
        said("absent.yaml"),
        "error: cannot read inventory `DIR/absent.yaml`\n  caused by: No such file or directory (os error 2)\n\nhint: `etcd-ha init --cluster NAME --host ADDRESS …` writes a starter inventory\n"
    );
    assert!(
        said("folder.yaml").starts_with("error: cannot read inventory `DIR/folder.yaml`\n  caused by: Is a directory")
    );
}
