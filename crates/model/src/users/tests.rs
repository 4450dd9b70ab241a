use super::*;
use crate::inventory::{ClientSpec, Inventory};
use etcd::rights::{Extent, Mode, Permission};
use etcd::users::{AuthRequest, ROOT};
use proptest::prelude::*;
use std::collections::BTreeSet;
use std::path::Path;

const PREFIXES: [&str; 4] = ["/a", "/a/", "/a/b/", "/c/"];
const KEYS: [&str; 8] = ["/a", "/ab", "/a/", "/a/x", "/a/b/", "/a/b/x", "/c/x", "/z"];

fn parse(sections: &str) -> Result<Inventory, String> {
    let text = format!("cluster: prod\nhosts: [{{ name: node01, address: 192.0.2.1 }}]\n{sections}\n");
    Inventory::parse(Path::new("prod.yaml"), &text, None).map_err(|error| common::error::Error::from(error).render())
}

fn plan_for(table: &UserTable, clients: &str) -> UserPlan {
    let survey = UserSurvey { table: table.clone(), ..UserSurvey::default() };
    plan_declared_users(&parse(&format!("clients: {{ {clients} }}")).unwrap(), &survey, &BTreeSet::new())
}

fn covers(permission: &Permission, key: &[u8]) -> bool {
    match &permission.extent {
        Extent::Key => key == permission.key,
        Extent::Prefix => key.starts_with(&permission.key),
        Extent::Range(end) if *end == [0] => key >= &permission.key[..],
        Extent::Range(end) => (&permission.key[..]..&end[..]).contains(&key),
    }
}

/// The sample keys that the user `shop` may read, and those that it may write.
fn list_rights(table: &UserTable) -> BTreeSet<(&'static str, Mode)> {
    let roles = table.users.get("shop").into_iter().flatten();
    let permissions: Vec<&Permission> = roles.flat_map(|role| &table.roles[role]).collect();
    let mut rights = BTreeSet::new();
    for key in KEYS {
        for mode in [Mode::Read, Mode::Write] {
            let allows =
                |held: &&Permission| covers(held, key.as_bytes()) && [mode, Mode::ReadWrite].contains(&held.mode);
            if table.has_role("shop", ROOT) || permissions.iter().any(allows) {
                rights.insert((key, mode));
            }
        }
    }
    rights
}

fn any_entry() -> impl Strategy<Value = String> {
    let prefixes = || proptest::sample::subsequence(&PREFIXES, 0..3);
    prop_oneof![
        1 => Just("shop: { absent: true }".to_owned()),
        1 => Just("shop: { kind: kubernetes }".to_owned()),
        2 => (prefixes(), proptest::sample::select(&["read", "write"][..]))
            .prop_map(|(write, right)| format!("shop: {{ write: {write:?}, all_keys: {right} }}")),
        6 => (prefixes(), prefixes()).prop_map(|(write, read)| format!("shop: {{ write: {write:?}, read: {read:?} }}")),
    ]
}

fn any_grant_by_hand() -> impl Strategy<Value = Permission> {
    use proptest::sample::select;
    let extents = vec![Extent::Key, Extent::Prefix, Extent::Prefix, Extent::Range("/d".into())];
    (select(&[Mode::Read, Mode::Write, Mode::ReadWrite]), select(&PREFIXES), select(extents))
        .prop_map(|(mode, key, extent)| Permission { mode, key: key.into(), extent })
}

proptest! {
    #[test]
    fn no_kill_takes_a_lasting_right_or_gives_a_foreign_one(old in any_entry(), new in any_entry(), by_hand in prop::collection::vec(any_grant_by_hand(), 0..7)) {
        let mut table = plan_for(&UserTable::default(), &old).table;
        for permission in &by_hand {
            table.apply(&AuthRequest::grant("shop", permission));
        }
        let before = list_rights(&table);
        let declared = list_rights(&plan_for(&UserTable::default(), &new).table);
        let plan = plan_for(&table, &new);
        prop_assert!(before.is_subset(&declared) || plan.lines.iter().any(|line| line.contains(" loses ")), "{plan:?}");
        let loses_reading = before.difference(&declared).any(|(_, mode)| *mode == Mode::Read);
        prop_assert!(plan.takes_right_to_read || !loses_reading, "{plan:?}");
        for action in &plan.actions {
            let UserAction::Send(request) = action else { panic!("{action:?}") };
            table.apply(request);
            let rights = list_rights(&table);
            prop_assert!(rights.is_superset(&(&before & &declared)) && rights.is_subset(&(&before | &declared)), "{request:?}");

            let next_run = plan_for(&table, &new);
            prop_assert_eq!(next_run.lines.is_empty(), next_run.actions.is_empty());
            prop_assert_eq!(&list_rights(&next_run.table), &declared);
            prop_assert_eq!(plan_for(&next_run.table, &new).actions, []);
        }
        prop_assert_eq!(list_rights(&table), declared);
    }
}

#[test]
fn the_plan_names_grants_and_losses() {
    let table = plan_for(&UserTable::default(), "shop: { write: [/shop/, /old/], read: /shared/ }").table;
    assert_eq!(
        plan_for(&table, "shop: { write: /shop/cart/, read: [/shop/, /shared/] }").lines,
        [
            "grant: the role `shop` may read and write the keys below /shop/cart/",
            "revoke: the role `shop` loses the right to read and write the keys below /old/",
            "revoke: the role `shop` loses the right to write the keys below /shop/, except as declared for /shop/cart/",
        ]
    );
}

#[test]
fn only_the_key_for_all_keys_grants_all_keys() {
    let table = plan_for(&UserTable::default(), "shop: { read: all }").table;
    assert!(list_rights(&table).is_empty());
    let plan = plan_for(&table, "shop: { all_keys: read }");
    assert_eq!(plan.lines, ["grant: the role `shop` may read all keys"]);
    assert!(!plan.takes_right_to_read);
    assert_eq!(list_rights(&plan.table), KEYS.map(|key| (key, Mode::Read)).into());
}

#[test]
fn what_the_inventory_lacks_stays_and_is_reported() {
    let mut table = plan_for(&UserTable::default(), "shop: { write: /shop/ }, old: { write: /old/ }").table;
    for request in
        [AuthRequest::grant_role("shop", ROOT), AuthRequest::grant_role("old", "shop"), AuthRequest::EnableAuth]
    {
        table.apply(&request);
    }
    assert_eq!(plan_for(&table, "shop: { write: /shop/ }").actions, []);
    assert_eq!(
        list_undeclared_access(&parse("clients: { shop: {} }").unwrap(), &table),
        [
            "etcd has users that `clients` lacks: `old`; they stay unless an entry has `absent: true`",
            "the user `shop` keeps roles that the inventory does not give: `root`",
            "the role `shop`, and each change of it, also applies to `old`",
        ]
    );
    assert_eq!(plan_for(&table, "shop: { absent: true }").lines, ["delete the user `shop`, who loses all rights"]);
}

#[test]
fn a_deleted_password_stops_working() {
    let mut table = plan_for(&UserTable::default(), "shop: { password: { file: p } }").table;
    table.apply(&AuthRequest::EnableAuth);
    let plan = plan_for(&table, "shop: {}");
    assert_eq!(plan.lines, ["replace the password of `shop` with one that nobody knows"]);
    assert!(plan.has_request(AuthRequest::SetPassword("shop".into())) && plan.needs_connections_closed());
    assert_eq!(plan_for(&plan.table, "shop: {}").actions, []);
    assert_eq!(plan_for(&table, "shop: { absent: true }").table.roles.keys().collect::<Vec<_>>(), [ROOT]);
}

#[test]
fn a_user_without_markers_gets_them_only_with_another_change() {
    let entry = "shop: { password: { file: p } }";
    let mut table = plan_for(&UserTable::default(), entry).table;
    table.roles.retain(|role, _| !role.starts_with(etcd::users::MARKER_START));
    assert_eq!(plan_for(&table, entry), UserPlan::starting_from(&table));

    let inventory = parse(&format!("clients: {{ {entry} }}")).unwrap();
    assert!(ClientSpec::of(&inventory.users.clients[0]).has_password);
    let plan_with_record = |table: UserTable| {
        let survey = UserSurvey { table, ..UserSurvey::default() };
        plan_declared_users(&parse("clients: { shop: {} }").unwrap(), &survey, &["shop".to_owned()].into())
    };
    let plan = plan_with_record(table);
    assert_eq!(plan.actions[0], UserAction::Send(AuthRequest::SetPassword("shop".into())));
    assert_eq!(plan_with_record(plan.table).actions, []);
}

#[test]
fn the_printed_lines_remove_each_user_whose_entry_is_lost() {
    let k8s = "k8s: { kind: kubernetes, user: 'system:api' }";
    for (deployed, written, from_records, from_markers) in [
        ("shop: {}", "shop: { read: /a }", "", ""),
        ("shop: {}", "store: { user: shop }", "", ""),
        ("shop: { absent: true }", "", "", ""),
        ("shop: {}, web: {}", "web: {}", "shop: { absent: true }", "shop: { absent: true }"),
        ("a: {}, b: {}", "", "a: { absent: true }, b: { absent: true }", "a: { absent: true }, b: { absent: true }"),
        (
            "shop: {}",
            "shop: { user: b }",
            "former-1: { absent: true, user: shop }",
            "former-1: { absent: true, user: shop }",
        ),
        ("shop: { user: a }", "shop: { absent: true }", "former-1: { absent: true, user: a }", "a: { absent: true }"),
        (k8s, "", r#"k8s: { absent: true, user: "system:api" }"#, r#"former-1: { absent: true, user: "system:api" }"#),
    ] {
        let mut records = BTreeMap::new();
        for client in parse(&format!("clients: {{ {deployed} }}")).unwrap().users.clients {
            let spec = ClientSpec::of(&client);
            let user = spec.find_user(&client.name);
            records.extend(user.map(|user| (user.to_owned(), client.name.clone())));
        }
        let mut table = plan_for(&UserTable::default(), deployed).table;
        table.apply(&AuthRequest::AddUser("by-hand".into()));
        let mut table_without_markers = table.clone();
        table_without_markers.roles.retain(|role, _| !role.starts_with(etcd::users::MARKER_START));
        let list_lines = |clients: &str, table: Option<&UserTable>, records: &BTreeMap<String, String>| {
            let dropped = list_dropped_clients(&parse(&format!("clients: {{ {clients} }}")).unwrap(), table, records);
            dropped.iter().map(DroppedClient::format_absent_entry).collect::<Vec<_>>().join(", ")
        };
        assert_eq!(list_lines(written, Some(&table_without_markers), &records), from_records, "{deployed}");
        assert_eq!(list_lines(written, None, &records), from_records, "{deployed}");
        assert_eq!(list_lines(written, Some(&table), &BTreeMap::new()), from_markers, "{deployed}");

        let corrected = format!("{written}, {from_records}");
        let corrected = corrected.trim_matches([',', ' ']);
        assert_eq!(list_lines(corrected, Some(&table), &records), "", "{corrected}");
        assert_eq!(list_lines(written, Some(&plan_for(&table, corrected).table), &records), "", "{corrected}");
    }
}

#[test]
fn a_name_from_a_host_or_a_certificate_never_gets_the_role_of_the_job() {
    let working = name_job_user("node01", 1);
    let unfinished = name_job_user("node02", 2);
    let mut table = UserTable::default();
    table.apply(&AuthRequest::grant_role(&working, ROOT));
    for user in [&unfinished, "backup", "etcd-ha-backup/mine"] {
        table.apply(&AuthRequest::AddUser(user.to_owned()));
    }
    let users = [("node01", Some(working)), ("node02", Some(unfinished.clone())), ("node03", None)];
    let mut logins =
        JobLogins { users_by_host: users.map(|(host, user)| (host.to_owned(), user)).into(), is_complete: false };
    let plan_with = |logins: &JobLogins| {
        let mut plan = UserPlan::starting_from(&table);
        plan_job_users(&mut plan, logins, Some("backup"));
        plan.actions
    };
    let mut expected = ["node02", "node03"].map(|host| UserAction::CreateJobUser { host: host.to_owned() }).to_vec();
    assert_eq!(plan_with(&logins), expected);
    logins.is_complete = true;
    expected.push(UserAction::Send(AuthRequest::DeleteUser(unfinished)));
    assert_eq!(plan_with(&logins), expected);
}

#[test]
fn a_wrong_entry_is_refused_with_its_place() {
    for (sections, column, words) in [
        ("clients: { a: { write: [''] } }", 25, "empty"),
        ("clients: { a: { write: [''] } }", 25, "`all_keys: write`"),
        ("clients: { a: { read: '' } }", 23, "`all_keys: read`"),
        ("clients: { a: { read: '*' } }", 23, "`all_keys: read`"),
        ("clients: { a: { read: } }", 17, "has no value"),
        ("clients: { a: { read: { b: c } } }", 23, "a list of values"),
        ("clients: { a: { all_keys: '' } }", 27, "empty"),
        ("clients: { a: { all_keys: true } }", 27, "`read`"),
        ("clients: { a: { kind: kubernetes, all_keys: read } }", 12, "takes no"),
        ("clients: { a: { read: ' ' } }", 23, "is blank"),
        ("clients: { a: { read: /a/* } }", 23, "ends with a star"),
        ("clients: { root: {} }", 12, "cannot be named `root`"),
        ("clients: { admin: {} }", 12, "cannot be named `admin`"),
        ("clients: { a: { user: root } }", 23, "the administrator"),
        ("clients: { a: {}, b: { user: a } }", 30, "the client `a`"),
        ("clients: { a: { user: b }, b: { absent: true } }", 28, "the client `a`"),
        ("clients: { node01: {} }", 12, "a host"),
        ("clients: { a: { user: etcd-ha-backup/x } }", 23, "cannot be named"),
        ("clients: { a: { gateway: true } }", 12, "needs a password"),
        ("clients: { a: { kind: patroni } }", 12, "needs a password"),
        ("clients: { a: { scope: main } }", 12, "only for Patroni"),
        ("clients: { a: { kind: kubernetes, read: /a } }", 12, "takes no"),
        ("clients: { a: {} }\ntls: false", 12, "no certificate for a user"),
        ("clients: { a: {} }\nauth: { user: a, password: { file: p } }", 12, "the administrator"),
        ("auth: { enabled: true }\ntls: { client_certificates: require }", 18, "lock etcd-ha out"),
    ] {
        let error = parse(sections).unwrap_err();
        assert!(error.contains(&format!(":3:{column}")) && error.contains(words), "{sections}: {error}");
    }
}

#[test]
fn a_stored_entry_of_either_format_equals_its_declaration() {
    let read = |stored: serde_json::Value| {
        let inventory = parse("").unwrap();
        let mut spec = serde_json::to_value(crate::inventory::MemberSpec::of(&inventory, &inventory.hosts[0])).unwrap();
        spec["clients"] = serde_json::json!({ "shop": stored });
        serde_json::from_value::<crate::inventory::MemberSpec>(spec).unwrap().shared.clients["shop"].clone()
    };
    for (entry, format_1) in [
        ("{}", "no rights"),
        ("{ absent: true, user: web }", "absent"),
        ("{ user: web, password: { file: p } }", "user web, no rights, password"),
        ("{ kind: kubernetes, user: api }", "user api, all rights"),
        ("{ read: [/shared/], write: [/shop/], password: { file: p } }", "read /shared/, write /shop/, password"),
        (r#"{ user: "Acme, Inc", write: [/a/, /c/] }"#, "user Acme, Inc, write /a/, write /c/"),
    ] {
        let inventory = parse(&format!("clients: {{ shop: {entry} }}")).unwrap();
        let declared = ClientSpec::of(&inventory.users.clients[0]);
        assert_eq!(read(format_1.into()), declared, "{entry}");
        let hashed = crate::inventory::MemberSpec::of(&inventory, &inventory.hosts[0]).to_text_for_digest();
        assert!(hashed.contains(&format!(r#""clients":{{"shop":"{format_1}"}}"#)), "{hashed}");
        assert_eq!(read(serde_json::to_value(&declared).unwrap()), declared, "{entry}");
    }
}
