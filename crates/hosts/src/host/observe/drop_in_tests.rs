//! From the files of drop-ins to the options that they override.

use crate::host::UNTRUSTED;
use common::testing::{SHELLS, shells};
use model::host::HostFacts;
use std::fs;

#[test]
fn a_drop_in_overrides_an_option_as_in_systemd() {
    let options = [("snapshot-count".to_owned(), "5000".to_owned())].into();
    for (first, second, culprit) in [
        ("EnvironmentFile=TOP/other", "", Some("other")),
        ("  EnvironmentFile = -TOP/oth*\r\n", "", Some("other")),
        ("EnvironmentFile=TOP/%p file", "", Some("etcd-test file")),
        ("#EnvironmentFile=TOP/other", "EnvironmentFile=-TOP/missing", None),
        ("EnvironmentFile=TOP/other", "EnvironmentFile=TOP/same", None),
        ("EnvironmentFile=TOP/same", "EnvironmentFile=TOP/other", Some("other")),
        ("Environment=ETCD_SNAPSHOT_COUNT=3000 ETCD_ROOT_PASSWORD=secret", "", None),
        ("UnsetEnvironment=A \\\n ETCD_SNAPSHOT_COUNT", "EnvironmentFile=TOP/same", Some("1.conf")),
        ("UnsetEnvironment=ETCD_SNAPSHOT_COUNT=3000", "", None),
        ("", "EnvironmentFile=", Some("2.conf")),
        ("EnvironmentFile=\nEnvironmentFile=TOP/other", "EnvironmentFile=TOP/active/etcd.conf", None),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let top = folder.path().to_str().unwrap();
        for (name, text) in [
            ("service.d/1.conf", first),
            ("etcd-test.service.d/2.conf", second),
            ("other", "TOKEN=secret\nETCD_ROOT_PASSWORD=secret\nETCD_SNAPSHOT_COUNT=3000"),
            ("etcd-test file", "ETCD_SNAPSHOT_COUNT=\n"),
            ("same", "ETCD_SNAPSHOT_COUNT=\"5000\"\n"),
        ] {
            let path = folder.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text.replace("TOP", top)).unwrap();
        }
        let inputs = format!("UNIT=etcd-test.service UNIT_FILE={top}/etcd-test.service CONFIG={top} BOOT_DROP_IN=none");
        let script = format!("set -eu\n{inputs}\n{UNTRUSTED}{}report_drop_ins", include_str!("../drop_ins.sh"));
        for shell in shells(&SHELLS) {
            let ran = common::testing::command(shell).args(["-c", &script]).output().unwrap();
            let drop_ins = HostFacts::of(&ran.stdout).service.drop_ins;
            assert!(ran.status.success() && !format!("{drop_ins:?}").contains("secret"), "{ran:?}");
            let path = drop_ins.find_overridden(&options).pop().map(|found| found.file.unwrap_or(found.drop_in));
            assert_eq!(path.as_deref().and_then(|path| path.rsplit('/').next()), culprit, "{shell}: {first}, {second}");
        }
    }
}
