//! Backups in the forms that people have them, without an inventory.

use super::Desk;
use common::testing::installed;
use std::process::Command;

const SNAPSHOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/crates/etcd/src/snapshot/etcd-3.5.16.db");

/// A folder with the snapshot `s.db` and the data folder `data`, after a script has run there.
fn desk_after(script: &str) -> Desk {
    let desk = Desk::new();
    let data = "mkdir -p data/member/snap data/member/wal; head -c -32 s.db >data/member/snap/db; echo log >data/member/wal/0.wal";
    let text = format!("cp '{SNAPSHOT}' s.db; {data}; {script}");
    assert!(Command::new("sh").args(["-ec", &text]).current_dir(desk.path("")).status().unwrap().success(), "{script}");
    desk
}

/// Whether the machine has the optional programs that the script calls.
fn has_archivers_for(script: &str) -> bool {
    let words = script.split(' ').map(|word| word.trim_start_matches('-'));
    words.filter(|word| ["zip", "zstd"].contains(word)).all(installed)
}

#[test]
fn each_form_is_recognized_by_its_content() {
    for (script, name, is_copy) in [
        (":", "s.db", false),
        ("cp data/member/snap/db copy", "copy", true),
        (":", "data", true),
        (":", "./data/member/", true),
        ("mkdir host; mv data host/default.etcd", "host", true),
        ("gzip <s.db >named.zip", "named.zip", false),
        ("zstd -q s.db -o 2026-12-01T02:00:00", "2026-12-01T02:00:00", false),
        ("zip -q a.zip s.db data/member/wal/0.wal", "a.zip", false),
        ("gzip s.db; zip -q - s.db.gz | cat >a.zip", "a.zip", false),
        ("zip -qr a.zip data", "a.zip", true),
        ("tar -czf a.tgz -C data member", "a.tgz", true),
        ("truncate -s 1M data/member/snap/db; tar -S --zstd -cf a data", "a", true),
    ] {
        if !has_archivers_for(script) {
            continue;
        }
        let desk = desk_after(script);
        let said = desk.run(&format!("backup get {name} key2"));
        assert_eq!((said.status, said.stdout.as_str()), (0, "value 2"), "{script}: {said:?}");
        assert_eq!(said.stderr.contains("only in its write-ahead log"), is_copy, "{script}: {said:?}");
        let verified = desk.run(&format!("backup verify {name}"));
        assert!(verified.status == 0 && verified.stdout.contains("5 keys"), "{script}: {verified:?}");
        assert_eq!(desk.run(&format!("backup diff {name} {SNAPSHOT}")).stdout, "", "{script}");
        assert_eq!(desk.run(&format!("usage {name}")).status, 0, "{script}");
    }
}

#[test]
fn what_cannot_be_used_gets_its_cause() {
    for (script, status, cause) in [
        ("head -c 8192 s.db >x", 4, "it is truncated"),
        ("head -c 9000 s.db | gzip >x", 4, "is truncated"),
        ("gzip <s.db | head -c 300 >x", 4, "the archive is damaged or truncated"),
        ("{ head -c 8192 s.db; head -c 12288 /dev/zero; } >x", 4, "the database in the snapshot is damaged"),
        ("LC_ALL=C sed s/again/AGAIN/ s.db | zstd -q >x", 4, "its SHA-256 is"),
        ("cp s.db t.db; tar -cf x s.db t.db", 4, "several databases: `s.db`, `t.db`"),
        ("echo Access Denied >x", 4, "it is no snapshot"),
        ("mkdir x; cp -r data x/a; cp -r data x/b", 2, "is not the data folder of one member"),
        (":", 2, "there is no inventory"),
    ] {
        if !has_archivers_for(script) {
            continue;
        }
        let said = desk_after(script).run("backup get x key2");
        assert!(said.status == status && said.stderr.contains(cause) && said.stdout.is_empty(), "{script}: {said:?}");
    }
}
