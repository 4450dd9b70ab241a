use super::*;

/// Each change is `REVISION KEY`, and then `put`, `new`, `marked`, `lease`, a user, `xCOUNT` or `@TIME`.
fn events(changes: &str, joins_folders: bool) -> String {
    let mut bursts = Bursts::new(Registry::default(), &Search { joins_folders, ..Search::default() });
    for change in changes.split(", ") {
        let words: Vec<&str> = change.split(' ').chain([""]).collect();
        let (revision, key, more) = (words[0].parse().unwrap(), words[1].as_bytes(), words[2]);
        let number = |sign| more.strip_prefix(sign).map(|number: &str| number.parse::<i64>().unwrap());
        let actor = match more {
            "marked" | "put" | "new" => {
                let created = if more == "new" { revision } else { 1 };
                bursts.put(revision, created, key, more == "marked");
                continue;
            }
            "lease" => Actor::Lease,
            "app" => Actor::User(more.to_owned()),
            _ => Actor::Unknown,
        };
        let origin = Origin { actor, after: number('@'), before: number('@') };
        (0..number('x').unwrap_or(1)).for_each(|_| bursts.delete(revision, key, origin.clone(), true));
    }
    let text = |one: Deletion| {
        let place = one.definition.or(one.namespace).unwrap_or(String::from_utf8(one.prefix).unwrap());
        let queue = if one.queue.is_some() { " queue" } else { "" };
        format!("{}-{} {} {place}{queue}", one.first, one.last, one.keys)
    };
    bursts.finish().into_iter().map(text).collect::<Vec<_>>().join(", ")
}

#[test]
fn deletions_that_belong_together_are_one_event() {
    for (what, changes, want) in [
        ("a script", "5 /a/1, 6 /b/1, 30 /a/2", "5-30 2 /a/, 6-6 1 /b/1"),
        (
            "a deletion on purpose, new values, the accident",
            "5 /c/token, 6 /c/s/1 put, 7 /c/s/2 put, 8 /c/s/1, 9 /c/s/2",
            "8-9 2 /c/s/, 5-5 1 /c/token",
        ),
        ("the same in one folder", "5 /c/0, 6 /c/3 put, 7 /c/1, 8 /c/2, 9 /c/3", "7-9 3 /c/, 5-5 1 /c/0"),
        ("a pause before the accident", "5 /c/0, 30 /c/1, 31 /c/2, 32 /c/3", "30-32 3 /c/, 5-5 1 /c/0"),
        ("a pause after it", "5 /c/1, 6 /c/2, 7 /c/3, 30 /c/0", "5-7 3 /c/, 30-30 1 /c/0"),
        ("a pause within it", "5 /c/1, 6 /c/2, 7 /c/3, 30 /c/4, 31 /c/5, 32 /c/6", "5-32 6 /c/"),
        ("a write within it", "5 /c/1, 6 /c/2, 7 /c/4 put, 8 /c/3, 9 /c/4", "5-9 4 /c/"),
        ("a write after its first key", "5 /c/1, 6 /c/4 put, 7 /c/2, 8 /c/3, 9 /c/4, 10 /c/5", "5-10 5 /c/"),
        ("a write before its last key", "5 /c/1, 6 /c/2, 7 /c/3, 8 /c/4, 9 /c/5 put, 10 /c/5", "5-10 5 /c/"),
        ("a script over folders", "5 /c/a/1, 7 /c/b/1, 9 /c/c/1, 11 /c/d/1", "5-11 4 /c/"),
        ("the same accident twice", "5 /c/1, 6 /c/2, 7 /c/1 put, 7 /c/2 put, 8 /c/1, 9 /c/2", "8-9 2 /c/, 5-6 2 /c/"),
        ("a small prefix after a single key", "5 /c/token, 6 /c/s/ x3", "6-6 3 /c/s/, 5-5 1 /c/token"),
        (
            "a deployment with its pods",
            "5 /registry/deployments/a/w, 6 /registry/pods/a/1 put, 40 /registry/pods/a/1, 41 /registry/pods/a/2",
            "5-41 3 a",
        ),
        (
            "pods, then new settings",
            "5 /registry/pods/a/1, 6 /registry/configmaps/a/1 put, 7 /registry/configmaps/a/1, 8 /registry/configmaps/a/2",
            "7-8 2 a, 5-5 1 a",
        ),
        ("many writes later", "5 /a/1, 500 /a/2", "500-500 1 /a/2, 5-5 1 /a/1"),
        ("an hour later", "5 /a/1 @0, 6 /a/2 @3600", "6-6 1 /a/2, 5-5 1 /a/1"),
        ("an accident in a queue", "5 /q/1, 6 /q/ x50, 7 /q/2", "6-6 50 /q/, 5-7 2 /q/"),
        ("several actors", "5 a app, 6 b lease, 7 c lease, 8 d", "8-8 1 d, 5-5 1 a, 6-7 2 "),
        ("a pod", "5 /registry/pods/a/b marked, 9 /registry/pods/a/b", "5-9 1 a"),
        (
            "a definition with objects in two namespaces",
            "5 /registry/apiextensions.k8s.io/customresourcedefinitions/things.x.io marked, 7 /registry/x.io/things/a/1, \
                 400 /registry/x.io/things/b/1, 401 /registry/apiextensions.k8s.io/customresourcedefinitions/things.x.io, \
                 405 /registry/x.io/things/a/2",
            "5-401 3 things.x.io, 405-405 1 a",
        ),
        (
            "a role, then the address of a service",
            "5 /registry/clusterroles/a, 6 /registry/ipaddresses/b",
            "6-6 1 /registry/ipaddresses/b, 5-5 1 /registry/clusterroles/a",
        ),
        ("two namespaces", "5 /registry/pods/a/b, 5 /registry/pods/c/d", "5-5 2 /registry/pods/"),
        (
            "a namespace, between other deletions in it",
            "3 /registry/pods/shop/a, 5 /registry/namespaces/shop marked, 400 /registry/pods/shop/b, \
                 401 /registry/namespaces/shop marked, 900 /registry/namespaces/shop, 905 /registry/pods/shop/c",
            "5-900 2 shop, 905-905 1 shop, 3-3 1 shop",
        ),
    ] {
        assert_eq!(events(changes, false), want, "{what}");
    }
}

#[test]
fn a_prefix_joins_folders_but_neither_users_nor_namespaces() {
    for (what, changes, want) in [
        ("key by key", "5 /t-a/1, 6 /t-a/2, 7 /t-b/1, 8 /t-b/2, 9 /t-c/1", "5-9 5 /t-"),
        ("folder by folder", "5 /t-a/ x50, 6 /t-b/ x50", "5-6 100 /t-"),
        ("a slash in binary keys", "5 k\x01, 6 k/, 7 k\x02/", "5-7 3 k"),
        ("two users", "5 /t-a/1 app, 6 /t-b/1", "6-6 1 /t-b/1, 5-5 1 /t-a/1"),
        ("a lease", "5 /t-a/1, 6 /t-b/1 lease, 7 /t-c/1", "5-7 2 /t-, 6-6 1 /t-b/1"),
        ("two namespaces", "5 /registry/secrets/a/1, 6 /registry/secrets/b/1", "6-6 1 b, 5-5 1 a"),
        ("churn", "5 /a/1, 6 /registry/ipaddresses/b", "6-6 1 /registry/ipaddresses/b, 5-5 1 /a/1"),
    ] {
        assert_eq!(events(changes, true), want, "{what}");
    }
}

#[test]
fn keys_that_are_created_and_deleted_in_turn_are_a_queue() {
    for (what, round, rounds, want) in [
        ("jobs", &["/q/N new", "/q/N"][..], 20, "2-40 20 /q/ queue"),
        ("a few jobs", &["/q/N new", "/q/N"], 4, ""),
        ("an accident beside jobs", &["/q/N new", "/q/N", "/c/N"], 20, "2-59 20 /q/ queue"),
        ("an accident with busy keys", &["/c/N put", "/c/N"], 20, ""),
        ("an accident whose keys are created again", &["/c/N", "/c/N new"], 20, ""),
    ] {
        let changes =
            (0..rounds).flat_map(|number| round.iter().map(move |change| change.replace('N', &number.to_string())));
        let changes: Vec<_> = (1..).zip(changes).map(|(revision, change)| format!("{revision} {change}")).collect();
        let events = events(&changes.join(", "), true);
        let queues: String = events.split(", ").filter(|event| event.ends_with("queue")).collect();
        assert_eq!(queues, want, "{what}");
    }
}
