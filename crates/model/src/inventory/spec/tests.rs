use super::MemberSpec;
use crate::inventory::Inventory;

fn inventory(shared: &str, first: &str) -> Inventory {
    let entry = |n: usize| format!("  - {{ name: n{n}, address: 10.0.0.{n}, {} }}\n", if n == 1 { first } else { "" });
    let text = format!("cluster: prod\n{shared}\nhosts:\n{}", (1..=3).map(entry).collect::<String>());
    Inventory::parse(std::path::Path::new("prod.yaml"), &text, None).unwrap()
}

fn specs(shared: &str, first: &str) -> Vec<MemberSpec> {
    let inventory = inventory(shared, first);
    inventory.hosts.iter().map(|host| MemberSpec::of(&inventory, host)).collect()
}

#[test]
fn a_change_has_the_words_and_units_of_the_inventory() {
    for (edit, want) in [
        ("etcd: { client_port: 2479 }", "client_port: 2379 → 2479"),
        ("etcd: { settings: { quota-backend-bytes: 8589934592 } }", "quota-backend-bytes: default → 8GiB"),
        ("etcd: { settings: { heartbeat-interval: 150 } }", "heartbeat-interval: default → 150ms"),
        ("etcd: { metrics: { scheme: http } }", "metrics.port: none → 2381; metrics.scheme: none → http"),
        ("unit: [MemoryMax=1M, Nice=1]", "unit: none → [MemoryMax=1M, Nice=1]"),
        ("ssh: { user: ops }", ""),
        (
            "backup: { keep: { last: 3 } }",
            "backup.keep.daily: 5 → none; backup.keep.hourly: 5 → none; backup.keep.last: 1 → 3",
        ),
        ("backup: { targets: [s3://bucket] }", ""),
    ] {
        let changes = specs("", "")[0].changes_to(&specs(edit, "")[0]);
        assert_eq!(changes.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "), want);
    }
}

#[test]
fn a_stored_spec_has_no_source_of_a_secret() {
    let written = "auth: { password: { command: echo s3cret } }\n\
                   backup: { schedule: hourly, targets: [{ to: 's3://b', member_credentials: { command: echo s3cret } }] }";
    let spec = specs(written, "").remove(0);
    let stored = serde_json::to_string(&spec).unwrap();
    assert!(stored.contains("s3://b") && !stored.contains("s3cret"), "{stored}");
    assert_eq!(serde_json::from_str::<MemberSpec>(&stored).unwrap(), spec);
}

#[test]
fn a_spec_from_a_host_follows_the_rules_of_an_inventory() {
    let written = "unit: [Nice=1]\nbackup: { schedule: hourly }\netcd: { settings: { log-level: warn } }";
    let stored = serde_json::to_string(&specs(written, "")[0]).unwrap();
    let is_valid = |text: &str| serde_json::from_str::<MemberSpec>(text).unwrap().is_valid();
    assert!(is_valid(&stored));
    for (old, new) in [
        ("Nice=1", "ExecStartPre=/x"),
        ("hourly", "a\\nB=c"),
        ("warn", "a\\nB=c"),
        ("/opt/etcd", "/$(x)"),
        ("n1", "../x"),
    ] {
        assert!(!is_valid(&stored.replace(old, new)), "{new}");
    }
}

#[test]
fn only_the_users_names_are_trusted() {
    let written = &inventory("", "extra_names: [a.example]").hosts[0];
    let stored = &specs("", "extra_names: [a.example, b.example]")[0];
    assert_eq!(stored.applied_to(written).unproven_names, ["b.example"]);
}

#[test]
fn a_host_without_files_keeps_its_own_settings_and_gets_no_pending_ones() {
    let own = "etcd: { settings: { snapshot-count: 70000 } }";
    let then = specs("etcd: { settings: { log-level: warn } }", own);
    let now = specs("etcd: { client_port: 2479, metrics: {}, settings: { heartbeat-interval: 150 } }", own);
    for lost in 0..3 {
        let others: Vec<_> = (0..3).filter(|n| *n != lost).map(|n| (now[n].clone(), then[n].clone())).collect();
        assert_eq!(now[lost].clone().like_others(&others), then[lost]);
    }
}
