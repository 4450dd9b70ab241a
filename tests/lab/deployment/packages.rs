//! The packages of a release, installed.

use crate::fixture::Lab;
use crate::program::{REPOSITORY, program};
use crate::site::shell;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

/// What a package contains, apart from the binary. `ZSH` differs.
const FILES: [&str; 4] = [
    "/usr/share/man/man1/etcd-ha-deploy.1.gz",
    "/usr/share/bash-completion/completions/etcd-ha",
    "/usr/share/fish/vendor_completions.d/etcd-ha.fish",
    "/usr/share/doc/etcd-ha/LICENSE-MIT",
];

pub fn the_deb_and_the_rpm_can_be_installed_and_removed() {
    let folder = tempfile::tempdir().unwrap();
    let root = Path::new(REPOSITORY);
    // With its debug information, the binary is five times as large.
    let script = format!(
        "set -e; strip -o etcd-ha {}; mkdir a root; {packages} etcd-ha a",
        program().display(),
        packages = root.join("packaging/packages").display(),
    );
    shell(folder.path(), &script);
    let version = concat!("etcd-ha ", env!("CARGO_PKG_VERSION"));

    let lab = Lab::up(1, "bookworm");
    let deb = folder.path().join(format!(
        "a/etcd-ha_{}_{}.deb",
        env!("CARGO_PKG_VERSION"),
        shell(folder.path(), "dpkg --print-architecture").trim()
    ));
    let mut upload = lab.command();
    upload.args(["sh", "node01", "cat >/root/etcd-ha.deb"]).stdin(Stdio::from(fs::File::open(deb).unwrap()));
    assert!(upload.status().unwrap().success());
    lab.read("node01", "dpkg -i /root/etcd-ha.deb");
    assert!(lab.read("node01", "etcd-ha --version").starts_with(version));
    assert_eq!(lab.read("node01", "dpkg-query -W -f '${Depends}' etcd-ha"), "ca-certificates");
    let installed = lab.read("node01", "dpkg -L etcd-ha");
    for file in FILES.iter().chain(&["/usr/share/zsh/vendor-completions/_etcd-ha"]) {
        assert!(installed.lines().any(|line| line == *file), "{file}\n{installed}");
    }
    let completed = "source /usr/share/bash-completion/completions/etcd-ha; COMP_WORDS=(etcd-ha depl) COMP_CWORD=1; \
                     _clap_complete_etcd_ha etcd-ha depl etcd-ha; echo \"${COMPREPLY[@]}\"";
    assert_eq!(lab.read("node01", &format!("bash -c '{completed}'")).trim(), "deploy");
    lab.read("node01", "dpkg -r etcd-ha");
    assert!(!lab.exec("node01", "command -v etcd-ha").status.success());

    // The binary of a release is static, and needs no other package. This one needs the C library.
    let rpm = "rpm --root \"$PWD/root\"";
    let installed = shell(
        folder.path(),
        &format!("set -e; {rpm} --nodeps -i a/*.rpm; {rpm} -ql etcd-ha; {rpm} --nodeps -V etcd-ha"),
    );
    for file in FILES.iter().chain(&["/usr/bin/etcd-ha", "/usr/share/zsh/site-functions/_etcd-ha"]) {
        assert!(installed.lines().any(|line| line == *file), "{file}\n{installed}");
        assert!(folder.path().join("root").join(&file[1..]).exists(), "{file}");
    }
    let output = Command::new(folder.path().join("root/usr/bin/etcd-ha")).arg("--version").output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).starts_with(version));
    shell(folder.path(), &format!("{rpm} -e etcd-ha"));
    assert!(!folder.path().join("root/usr/bin/etcd-ha").exists());
}
