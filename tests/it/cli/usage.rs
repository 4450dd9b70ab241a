//! `usage` with a backup file.

use super::Desk;
use serde_json::{Value, json};

const SNAPSHOT: &[u8] = include_bytes!("../../../crates/etcd/src/snapshot/etcd-3.5.16.db");

#[test]
fn a_backup_is_read_without_any_host() {
    let desk = Desk::with_inventory();
    std::fs::write(desk.path("old.db"), SNAPSHOT).unwrap();
    let said = desk.run("usage old.db -i prod.yaml");
    assert_eq!(said.status, 0, "{said:?}");
    assert!(said.stdout.contains("old.db, revision 9: 20.00 KiB, 0 % of the quota of 2.00 GiB\n"), "{said:?}");
    assert!(said.stdout.ends_with("\nnothing to do: the database has room\n"), "{said:?}");

    let data: Value = serde_json::from_str(&desk.run("usage old.db -i prod.yaml -o json").stdout).unwrap();
    let parts = ["live", "history", "free", "overhead"].map(|part| data[part].as_u64().unwrap());
    assert_eq!((parts.iter().sum::<u64>(), &data["size"], &data["advice"]), (20_480, &json!(20_480), &json!([])));
}

#[test]
fn a_missing_or_damaged_backup_is_an_error() {
    let desk = Desk::with_inventory();
    std::fs::write(desk.path("cut.db"), &SNAPSHOT[..8192]).unwrap();
    for (name, status, words) in [("cut.db", 4, "is truncated"), ("./none.db", 2, "there is no backup")] {
        let said = desk.run(&format!("usage {name} -i prod.yaml"));
        assert!(said.status == status && said.stdout.is_empty() && said.stderr.contains(words), "{said:?}");
    }
}
