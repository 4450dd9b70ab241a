use super::*;

fn apply(role: &mut Role, step: &Step) {
    match step {
        Step::AddRole(name) => {
            assert!(!role.all_roles.contains(name), "{name} exists");
            role.all_roles.push(name.clone());
        }
        Step::DeleteRole(name) => {
            assert!(role.all_roles.contains(name), "{name} is missing");
            role.all_roles.retain(|other| other != name);
        }
        Step::RevokePrefix(prefix) => {
            assert!(role.mode_of(prefix).is_some(), "{prefix} is not granted");
            role.permissions.retain(|permission| !permission.is_for_prefix(prefix));
        }
        Step::GrantPrefix(prefix, mode) => {
            role.permissions.retain(|permission| !permission.is_for_prefix(prefix));
            role.permissions.push(Permission { mode: *mode, key: prefix.clone().into(), extent: Extent::Prefix });
        }
    }
}

/// Plays events such as `connect:/a/ read:/b/`. Each `connect` is killed after `kill_after` steps, and then repeated. `old` is a
/// `connect` without markers, and the other events are grants by hand. Returns the permissions, and the losses of the last `connect`.
fn play(history: &str, kill_after: usize) -> (String, String) {
    let mut role = Role { name: "shop".into(), permissions: Vec::new(), all_roles: Vec::new() };
    let mut was_connected = false;
    let mut losses = String::new();
    for (event, key) in history.split(' ').map(|word| word.split_once(':').unwrap()) {
        match event {
            "connect" => {
                let change = role.change_prefix(key, was_connected);
                losses = change.losses.join("; ");
                change.steps.iter().take(kill_after).for_each(|step| apply(&mut role, step));
                role.change_prefix(key, was_connected).steps.iter().for_each(|step| apply(&mut role, step));
                assert_eq!(role.change_prefix(key, true).steps, [], "{history}");
                assert_eq!(role.all_roles.len(), 2, "{history}");
            }
            "read" => apply(&mut role, &Step::GrantPrefix(key.into(), Mode::Read)),
            "key" => role.permissions.push(Permission { mode: Mode::ReadWrite, key: key.into(), extent: Extent::Key }),
            _ => apply(&mut role, &Step::GrantPrefix(key.into(), Mode::ReadWrite)),
        }
        was_connected |= event == "old";
    }
    role.permissions.sort_by_key(|permission| permission.key.clone());
    let word = |permission: &Permission| {
        format!("{}:{}", mode_name(Some(permission.mode)), String::from_utf8_lossy(&permission.key))
    };
    (role.permissions.iter().map(word).collect::<Vec<_>>().join(" "), losses)
}

#[test]
fn connect_takes_away_only_what_it_granted() {
    let all_of_a = "read and write the keys below /a/";
    for (history, permissions, losses) in [
        ("connect:/a/ read:/b/ connect:/a/", "readwrite:/a/ read:/b/", ""),
        ("connect:/a/ readwrite:/b/ connect:/c/", "readwrite:/b/ readwrite:/c/", all_of_a),
        ("connect:/a/ key:/a/ connect:/c/", "readwrite:/a/ readwrite:/c/", all_of_a),
        ("connect:/a/ read:/a/ connect:/c/", "read:/a/ readwrite:/c/", ""),
        ("connect:/a/ read:/a/ connect:/a/ connect:/c/", "read:/a/ readwrite:/c/", "write the keys below /a/"),
        ("read:/a/ connect:/a/ connect:/c/", "read:/a/ readwrite:/c/", "write the keys below /a/"),
        ("readwrite:/a/ connect:/c/", "readwrite:/a/ readwrite:/c/", ""),
        ("readwrite:/a/ connect:/a/ connect:/c/", "readwrite:/a/ readwrite:/c/", ""),
        ("connect:/a/b/ connect:/a/", "readwrite:/a/", ""),
        ("connect:/a/ connect:/a/b/", "readwrite:/a/b/", &format!("{all_of_a}, except those below /a/b/")),
        ("old:/a/ read:/b/ connect:/c/", "read:/b/ readwrite:/c/", all_of_a),
        ("old:/a/ connect:/a/ readwrite:/b/ connect:/c/", "readwrite:/b/ readwrite:/c/", all_of_a),
        ("old:/a/ readwrite:/b/ connect:/c/", "readwrite:/a/ readwrite:/b/ readwrite:/c/", ""),
    ] {
        for kill_after in 0..=6 {
            assert_eq!(play(history, kill_after), (permissions.into(), losses.into()), "{history}, {kill_after}");
        }
    }
}

#[test]
fn stored_markers_are_read_for_their_own_role_only() {
    let marker = "etcd-ha:shop:before=read:/a:b/";
    assert_eq!(Grant::from_marker("shop", marker), Some(Grant { prefix: "/a:b/".into(), before: Some(Mode::Read) }));
    assert_eq!(Grant::from_marker("sho", marker), None);
}
