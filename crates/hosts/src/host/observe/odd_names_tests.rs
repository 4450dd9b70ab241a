//! The scripts that root runs, on names and links that etcd's user has chosen.

use super::tests::script_below;
use crate::host::script::{LAYOUT1, OF_DISK, RETIRE, UNTRUSTED, WORK};
use common::testing::{SHELLS, command, shells};
use model::host::ENTER;
use model::host::facts::sections::expand;
use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;

const LOG: &str = "0000000000000000-0000000000000000.wal";
/// Arithmetic, commands, further lines, options and patterns.
const ODD: [&str; 7] =
    ["z-1+nosuchvar", "z-1+PWD[$(touch ran)]", "z`touch ran`", "z\nforged yes\n", "-z --help", "z *", "z'\"\\"];

/// The output of a script in this folder, unless it fails.
fn run(shell: &str, folder: &Path, script: &str) -> Result<String, String> {
    let script = [UNTRUSTED, ENTER, OF_DISK, LAYOUT1, WORK, script].concat();
    let output = command(shell).args(["-euc", &script]).current_dir(folder).output().unwrap();
    let [out, errors] = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    if output.status.success() { Ok(out) } else { Err(errors) }
}

#[test]
fn odd_names_are_neither_evaluated_nor_read_as_facts() {
    let parameters = "DATA=data SNAP=data/member/snap WAL=data/member/wal FOLDER=data/member/wal CONFIG=conf INSTALL=opt BIN=bin UNIT=none UNIT_FILE=none SPEC_FILE=none
        CONNECTION_MARK=none MOST=9 SIZE=9 PART=0 COUNT=1 FILTER=cat MARK=m LAYOUT1_MARK=m TRASH=t OLD_DATA=z RESTORE_DATA=r PORTS= LINES_AT_MOST=1 BYTES_AT_MOST=1\n";
    for name in ODD {
        let top = tempfile::tempdir().unwrap();
        let root = top.path();
        for folder in ["data", "data/member", "data/member/snap", "data/member/wal", "conf", "conf/generations/a/ssl"] {
            fs::create_dir_all(root.join(folder)).unwrap();
            for ending in ["", ".snap", ".wal", ".pem"] {
                fs::write(root.join(folder).join(format!("{name}{ending}")), "odd").unwrap();
            }
        }
        fs::write(root.join("data/member/wal").join(LOG), "log").unwrap();
        fs::write(root.join("data/member/snap/0000000000000002-0000000000000009.snap"), r#""Path":"/1/key""#).unwrap();
        let survey = [include_str!("../../../../query/src/adopt/survey.sh"), "entries in-data data"].concat();
        for (script, line) in [
            (&*script_below(root.to_str().unwrap()), "wal bG9n"),
            (include_str!("../../fleet/data/v2_keys.sh"), "set /1/key"),
            (include_str!("../../fleet/data/read_wal.sh"), LOG),
            (include_str!("../installed.sh"), " data/member"),
            (include_str!("../close_up.sh"), "data-empty no"),
            (&survey, "in-data data/member"),
        ] {
            for shell in shells(&SHELLS) {
                let said = run(shell, root, &[parameters, RETIRE, crate::host::START_BLOCK, script].concat());
                let said = said.unwrap_or_else(|errors| panic!("{shell}, {name:?}, {line}: {errors}"));
                let said = if script.contains("DELIMITER") { expand(said.as_bytes()) } else { said };
                let is_forged = said.lines().any(|line| line.ends_with("forged yes"));
                assert!(said.lines().any(|own| own.ends_with(line)) && !is_forged, "{shell}, {name:?}: {said}");
                assert!(!root.join("ran").exists(), "{shell} has run a part of {name:?}");
            }
        }
    }
}

#[test]
fn the_name_of_a_process_is_not_evaluated() {
    let top = tempfile::tempdir().unwrap();
    for number in 0..13 {
        fs::write(top.path().join(format!("{number}+PWD[$(touch ran)]")), "").unwrap();
    }
    for shell in shells(&SHELLS) {
        let said = run(shell, top.path(), "printf ') *\\n' >/proc/$$/comm; pid=$$; work").unwrap();
        assert!(said.trim().parse::<u64>().is_ok() && !top.path().join("ran").exists(), "{shell}: {said}");
    }
}

#[test]
fn no_path_through_a_folder_of_others_is_trusted() {
    let top = tempfile::tempdir().unwrap();
    let at = |name: &str| top.path().join(name);
    fs::create_dir_all(at("open/bin")).unwrap();
    for file in ["own", "open/bin/file", "writable"] {
        fs::write(at(file), "text").unwrap();
    }
    for (path, mode) in [("", 0o755), ("own", 0o755), ("open", 0o777), ("writable", 0o757)] {
        fs::set_permissions(at(path), fs::Permissions::from_mode(mode)).unwrap();
    }
    for (link, target) in [("to-own", "own"), ("open/to-own", "../own"), ("through", "open/to-own"), ("open/up", "..")]
    {
        symlink(target, at(link)).unwrap();
    }
    for (path, exposed, is_read) in [
        ("own", "", true),
        ("to-own", "", true),
        ("writable", "writable", true),
        ("open/bin/file", "open", true),
        ("open/to-own", "open", false),
        ("through", "open", false),
        ("open/up/own", "open", false),
    ] {
        for shell in shells(&SHELLS) {
            let call = |function: &str| run(shell, top.path(), &format!("{function} {}", at(path).display()));
            assert_eq!(call("exposed_part").unwrap().trim().rsplit('/').next(), Some(exposed), "{shell}: {path}");
            assert_eq!(call("read_file").ok().as_deref(), is_read.then_some("text"), "{shell}: {path}");
        }
    }
}
