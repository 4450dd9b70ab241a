use super::*;
use crate::put_back::entries::Entry;
use model::kubernetes::{Details, Object};

/// Objects as `KEY UID OWNER`, below `/registry/`.
const SHOP: [&str; 8] = [
    "configmaps/shop/a",
    "cronjobs/shop/nightly cron",
    "deployments/shop/web deployment",
    "jobs/shop/nightly-1 job cron",
    "namespaces/shop",
    "pods/shop/by-hand",
    "pods/shop/web-1-a pod set",
    "replicasets/shop/web-1 set deployment",
];

fn entry(line: &str) -> (Vec<u8>, Entry) {
    let mut words = line.split(' ');
    let (key, uid, owner) =
        (words.next().unwrap(), Uid::of(words.next().unwrap_or_default()), words.next().map(Uid::of));
    let object = Object { uid, owners: owner.into_iter().collect(), controller: owner, ..Object::default() };
    (format!("/registry/{key}").into_bytes(), Entry { size: 100, object: Some(object), ..Entry::default() })
}

/// A key has the same value on both sides if it has the same revision. The keys arrive unsorted, as from a snapshot.
fn plan(
    backup: &[(Vec<u8>, Entry)],
    now: &[(Vec<u8>, Entry)],
    overwrite: bool,
    keys: usize,
) -> Result<Plan, Terminating> {
    plan_until(backup, now, overwrite, keys, None)
}

/// Plans a put-back with up to `keys` keys in a transaction, which spares the changes after `until_revision`.
fn plan_until(
    backup: &[(Vec<u8>, Entry)],
    now: &[(Vec<u8>, Entry)],
    overwrite: bool,
    keys: usize,
    until_revision: Option<i64>,
) -> Result<Plan, Terminating> {
    let (registry, limits) = (&Registry::default(), Limits { keys, bytes: 10_000 });
    let selected = Selected::collect(0, |add| {
        backup.iter().rev().for_each(|(key, entry)| add(key, entry.clone()));
        Ok::<_, Terminating>(())
    })?;
    let present = Present::collect(&selected, registry, 0, |add| {
        for (key, entry) in now {
            add(key, entry.clone(), backup.iter().any(|(other, then)| other == key && then.revision == entry.revision));
        }
        Ok::<_, Terminating>(())
    })?;
    Scene { backup: &selected, now: &present, registry, overwrite, until_revision, limits }.plan()
}

/// The kinds and names that are written, with `|` between two transactions.
fn written(plan: &Plan) -> String {
    let name = |place: &usize| String::from_utf8_lossy(&plan.keys[*place][10..]).replace("/shop/", "/");
    plan.transactions
        .iter()
        .map(|one| one.iter().map(name).collect::<Vec<_>>().join(" "))
        .collect::<Vec<_>>()
        .join(" | ")
}

fn changed(line: &str) -> (Vec<u8>, Entry) {
    let (key, entry) = entry(line);
    (key, Entry { revision: 1, ..entry })
}

#[test]
fn what_controllers_make_returns_only_together_with_its_owner() {
    let shop = SHOP.map(entry);
    let all_but = |absent: &[usize]| -> Vec<_> {
        shop.iter().enumerate().filter(|(place, _)| !absent.contains(place)).map(|(_, one)| one.clone()).collect()
    };
    for (what, now, keys, want) in [
        (
            "one transaction",
            vec![],
            127,
            "namespaces/shop configmaps/a cronjobs/nightly deployments/web pods/by-hand jobs/nightly-1 replicasets/web-1 pods/web-1-a",
        ),
        (
            "too large",
            vec![],
            3,
            "namespaces/shop configmaps/a cronjobs/nightly | deployments/web pods/by-hand jobs/nightly-1",
        ),
        ("interrupted after the deployment", all_but(&[3, 6, 7]), 3, "jobs/nightly-1"),
        ("only the deployment was deleted", all_but(&[2, 6, 7]), 3, "deployments/web replicasets/web-1 pods/web-1-a"),
        ("a pod was replaced", all_but(&[6]), 127, ""),
        ("nothing was deleted", all_but(&[]), 127, ""),
    ] {
        assert_eq!(written(&plan(&shop, &now, false, keys).unwrap()), want, "{what}");
    }
    let newer = [entry(SHOP[4]), changed(SHOP[2]), changed(SHOP[7])];
    let overwritten = written(&plan(&shop, &newer, true, 127).unwrap());
    assert!(overwritten.contains("deployments/web") && !overwritten.contains("web-1"), "{overwritten}");
}

#[test]
fn only_absent_keys_without_a_lease_are_written() {
    let plain = |revision: i64, has_lease: bool| Entry { revision, has_lease, ..Entry::default() };
    for (then, now, want, with_overwrite) in [
        (plain(0, false), None, Fate::PutBack, Fate::PutBack),
        (plain(0, false), Some(plain(0, false)), Fate::Same, Fate::Same),
        (plain(0, false), Some(plain(1, false)), Fate::Changed, Fate::Overwrite),
        (plain(0, true), None, Fate::Leased, Fate::Leased),
        (plain(0, false), Some(plain(1, true)), Fate::Leased, Fate::Leased),
    ] {
        let (backup, now) = ([(b"a".to_vec(), then)], Vec::from_iter(now.map(|now| (b"a".to_vec(), now))));
        let fates = [false, true].map(|overwrite| plan(&backup, &now, overwrite, 127).unwrap().fates[0]);
        assert_eq!(fates, [want, with_overwrite]);
    }
}

#[test]
fn a_transaction_stays_below_the_size_of_a_request() {
    let of_size = |(number, size): (u8, usize)| (vec![number], Entry { size, ..Entry::default() });
    let backup: Vec<_> = (0..).zip([4000, 4000, 4000, 20_000, 1]).map(of_size).collect();
    assert_eq!(plan(&backup, &[], false, 127).unwrap().transactions, [vec![0, 1], vec![2], vec![3], vec![4]]);
}

#[test]
fn a_namespace_that_is_being_deleted_is_refused_and_losses_are_named() {
    let with = |line: &str, change: fn(&mut Details)| {
        let (key, mut entry) = entry(line);
        change(&mut entry.object.as_mut().unwrap().details);
        (key, Entry { revision: 2, ..entry })
    };
    let terminating = with(SHOP[4], |namespace| namespace.is_deleted = true);
    let (shop, now) = ([entry(SHOP[0]), entry(SHOP[4])], [terminating.clone()]);
    assert_eq!(plan(&shop, &now, true, 127), Err(Terminating::Now("shop".into())));
    // Nothing is gone yet.
    assert_eq!(plan(&shop, &[shop[0].clone(), now[0].clone()], false, 127), Err(Terminating::Now("shop".into())));
    assert_eq!(plan(&[entry(SHOP[0]), terminating], &[], false, 127), Err(Terminating::InBackup("shop".into())));

    let backup = [
        with("jobs/shop/a", |job| job.is_running_job = true),
        with("persistentvolumeclaims/shop/gone", |claim| claim.volume = Some("one".into())),
        with("persistentvolumeclaims/shop/kept", |claim| claim.volume = Some("two".into())),
        with("services/specs/shop/web", |service| service.node_ports = vec![30080]),
    ];
    assert_eq!(
        plan(&backup, &[entry("persistentvolumes/two")], false, 127).unwrap().warnings().collect::<Vec<_>>(),
        [
            "the job `shop/a` had not ended, and runs again",
            "the service `shop/web` has the node port 30080, which another one may have or get in the next minutes",
            "the volume `one` of the claim `shop/gone` was deleted",
            "there is no namespace `shop`; `--namespace` puts it back",
        ]
    );
}

#[test]
fn a_claim_comes_with_its_owner_or_not_at_all() {
    let lines = [
        "configmaps/shop/a",
        "namespaces/shop",
        "persistentvolumeclaims/shop/data claim set",
        "statefulsets/shop/db set",
        "x.io/things/shop/b",
    ];
    let shop = lines.map(entry);
    let whole = plan(&shop, &[], false, 3).unwrap();
    assert_eq!(
        written(&whole),
        "namespaces/shop configmaps/a | statefulsets/db persistentvolumeclaims/data x.io/things/b"
    );
    assert_eq!(
        whole.warnings().collect::<Vec<_>>(),
        ["there is no definition of `things.x.io`; `--prefix` puts it back"]
    );

    let anew = [entry(lines[0]), entry(lines[1]), changed("statefulsets/shop/db other"), entry(lines[4])];
    assert_eq!(plan(&shop, &anew, false, 127).unwrap().fates[2], Fate::Orphaned);
    assert_eq!(written(&plan(&shop, &anew, true, 127).unwrap()), "statefulsets/db persistentvolumeclaims/data");
    let with_claim = [&anew[..], &[changed("persistentvolumeclaims/shop/data another other")]].concat();
    assert_eq!(
        plan(&shop, &with_claim, false, 127).unwrap().warnings().collect::<Vec<_>>(),
        ["the claim `shop/data` was made anew, and lacks the old volume"]
    );
}

#[test]
fn nothing_is_written_that_would_cost_live_data() {
    const CLAIM: &str = "persistentvolumeclaims/shop/data claim";
    const DEFINITION: &str = "apiextensions.k8s.io/customresourcedefinitions/things.x.io d";
    let with = |(key, mut entry): (Vec<u8>, Entry), change: fn(&mut Details)| {
        change(&mut entry.object.as_mut().unwrap().details);
        (key, entry)
    };
    let encrypted = |(key, entry): (Vec<u8>, Entry)| (key, Entry { object: None, ..entry });
    let bound = |claim| with(claim, |claim| claim.volume = Some("live".into()));
    let at = |service| with(service, |service| service.address = Some("10.0.0.9".into()));
    let volume = with(entry("persistentvolumes/old v"), |volume| {
        (volume.is_reclaimed, volume.claim) =
            (true, Some(model::kubernetes::Claim { uid: "claim".into(), ..Default::default() }));
    });
    let newer = with(changed(DEFINITION), |definition| definition.versions = vec!["v2".into()]);
    let owned = entry("persistentvolumeclaims/shop/new c set");
    for (then, now, says) in [
        (entry(CLAIM), vec![bound(changed("persistentvolumeclaims/shop/data other"))], "its volume `live`"),
        (entry(CLAIM), vec![bound(changed(CLAIM))], "its volume `live`"),
        (encrypted(entry(CLAIM)), vec![encrypted(changed(CLAIM))], "its present volume"),
        (with(entry(CLAIM), |claim| claim.is_deleted = true), vec![changed(CLAIM)], "was being deleted"),
        (entry(&format!("{CLAIM} gone")), vec![changed(CLAIM)], "its owner in the backup is gone"),
        (volume.clone(), vec![changed("persistentvolumes/old v")], "an earlier claim or policy"),
        (volume.clone(), vec![], "put that back first"),
        (entry("statefulsets/shop/db old"), vec![changed("statefulsets/shop/db set"), owned.clone()], "its claims"),
        (
            entry("x.io/things/shop/db old"),
            vec![changed("x.io/things/shop/db top"), entry("statefulsets/shop/db set top"), owned],
            "its claims",
        ),
        (
            entry("statefulsets/shop/db old"),
            vec![changed("statefulsets/shop/db set"), encrypted(entry(CLAIM))],
            "may own a claim",
        ),
        (encrypted(volume.clone()), vec![], "cannot be read"),
        (
            with(entry("statefulsets/shop/db"), |set| set.keeps_claims = Some(1)),
            vec![changed("statefulsets/shop/db")],
            "whenScaled",
        ),
        (
            entry("x.io/tenants/a old"),
            vec![changed("x.io/tenants/a new"), entry("namespaces/shop n new"), entry(CLAIM)],
            "its claims",
        ),
        (
            with(entry("statefulsets/shop/db"), |set| set.keeps_claims = Some(2)),
            vec![entry("persistentvolumeclaims/shop/data-db-2 claim")],
            "whenScaled",
        ),
        (entry("ranges/serviceips"), vec![changed("ranges/serviceips")], "in use"),
        (at(entry("services/specs/shop/a")), vec![at(entry("services/specs/other/b"))], "`10.0.0.9`"),
        (entry(DEFINITION), vec![newer.clone()], "lacks a version"),
        (with(entry("x.io/things/shop/a"), |thing| thing.version = Some("v1".into())), vec![newer], "`v1`"),
    ] {
        let plan = plan(&[then], &now, true, 127).unwrap();
        assert!(plan.fates[0] == Fate::Protected && plan.transactions.is_empty(), "{says}: {plan:?}");
        assert!(plan.warnings().next().unwrap().contains(says), "{says}: {plan:?}");
    }
    assert_eq!(plan(&[bound(entry(CLAIM))], &[bound(changed(CLAIM))], true, 127).unwrap().fates[0], Fate::Overwrite);
    let together = plan(&[entry("namespaces/shop"), entry(CLAIM), volume], &[], false, 2).unwrap();
    assert_eq!(written(&together), "namespaces/shop | persistentvolumeclaims/data persistentvolumes/old");
}

#[test]
fn each_protected_key_is_named_with_its_own_reason() {
    let backup = ["ipaddresses/a", "minions/b b gone", "ranges/c"].map(entry);
    let now = ["ipaddresses/a", "minions/b b", "ranges/c"].map(changed);
    assert_eq!(
        plan(&backup, &now, true, 127).unwrap().warnings().collect::<Vec<_>>(),
        [
            "ipaddresses `a` is not written: Kubernetes would hand out addresses or ports that are in use",
            "minions `b` is not written: its owner in the backup is gone, so Kubernetes would delete it",
            "ranges `c` is not written: Kubernetes would hand out addresses or ports that are in use",
        ]
    );
}

/// An object as an API server stores it in JSON. Its ID is its key.
fn stored(key: &str, metadata: &str, spec: &str) -> (Vec<u8>, Entry) {
    let value = format!("{{'metadata':{{'uid':'{key}'{metadata}}},'spec':{{{spec}}}}}").replace('\'', "\"");
    let key = format!("/registry/{key}").into_bytes();
    let object = Object::read(Registry::default().read(&key).unwrap().kind, value.as_bytes()).unwrap();
    (key, Entry { revision: value.len() as i64, object: Some(object), ..Entry::default() })
}

#[test]
fn no_key_sets_off_a_deletion() {
    const MARKED: &str = ",'deletionTimestamp':'now'";
    let set = |policy: &str, first: u8| {
        let policy = format!("'persistentVolumeClaimRetentionPolicy':{{'whenScaled':'{policy}'}}");
        stored("statefulsets/db/s", "", &format!("'replicas':3,'ordinals':{{'start':{first}}},{policy}"))
    };
    let target = "'scaleTargetRef':{'kind':'StatefulSet','name':'s'}";
    let scaler = |fewest: u8| stored("horizontalpodautoscalers/db/a", "", &format!("{target},'minReplicas':{fewest}"));
    let encrypted = |(key, _): (Vec<u8>, Entry)| (key, Entry { encryption: Some("key".into()), ..Entry::default() });
    let definition = |metadata| stored(&format!("{DEFINITIONS}/things.x.io"), metadata, "");
    let thing = |metadata| stored("x.io/things/db/a", metadata, "");
    let owned = || stored("persistentvolumeclaims/db/c", ",'ownerReferences':[{'uid':'x.io/things/db/a'}]", "");
    let node = |spec| stored("minions/a", "", spec);
    let (written, protected, refused) = (Some(Fate::PutBack), Some(Fate::Protected), None);
    let mut wrong = Vec::new();
    for (what, then, mut now, want) in [
        ("an autoscaler", vec![scaler(1)], vec![set("Delete", 0)], protected),
        ("it leaves all replicas", vec![scaler(3)], vec![set("Delete", 0)], written),
        ("the set keeps its claims", vec![scaler(1)], vec![set("Retain", 0)], written),
        ("it returns with its set", vec![scaler(1), set("Delete", 0)], vec![], protected),
        ("it is encrypted", vec![encrypted(scaler(1))], vec![set("Delete", 0)], protected),
        ("that of KEDA", vec![stored("keda.sh/scaledobjects/db/a", "", target)], vec![set("Delete", 0)], protected),
        (
            "a set below that of KEDA",
            vec![set("Delete", 0)],
            vec![stored("keda.sh/scaledobjects/db/a", "", target)],
            protected,
        ),
        ("a set", vec![set("Delete", 0)], vec![], written),
        ("a set below a live autoscaler", vec![set("Delete", 0)], vec![scaler(1)], protected),
        ("a set with other ordinals", vec![set("Delete", 5)], vec![], protected),
        ("an encrypted set with a later claim", vec![encrypted(set("Delete", 0))], vec![], protected),
        ("a definition", vec![definition("")], vec![thing("")], written),
        ("it was being deleted", vec![definition(MARKED)], vec![thing("")], refused),
        ("it is being deleted", vec![thing("")], vec![definition(MARKED)], refused),
        (
            "with an object of the whole cluster",
            vec![stored("x.io/things/a", "", "")],
            vec![definition(MARKED)],
            refused,
        ),
        ("an owner that was being deleted", vec![thing(MARKED)], vec![owned()], protected),
        ("the owner exists", vec![owned()], vec![thing("")], written),
        ("the owner is encrypted", vec![owned()], vec![encrypted(thing(""))], written),
        ("the owner is gone", vec![owned()], vec![encrypted(entry("secrets/db/a"))], protected),
        ("the owner is being deleted", vec![owned()], vec![thing(MARKED)], protected),
        ("a node that was unreachable", vec![node("'taints':[{'effect':'NoExecute'}]")], vec![node("")], protected),
    ] {
        now.push(entry("persistentvolumeclaims/db/d-s-2 claim"));
        if plan(&then, &now, true, 127).ok().map(|plan| plan.fates[0]) != want {
            wrong.push(what);
        }
    }
    assert!(wrong.is_empty(), "{wrong:?}");
}

#[test]
fn writes_and_deletions_after_the_limit_stay() {
    let written_at = |key: &str, revision| (key.as_bytes().to_vec(), Entry { revision, ..Entry::default() });
    let backup = ["bad", "deleted", "later", "same"].map(|key| written_at(key, 1));
    let now = [written_at("bad", 5), written_at("later", 6), written_at("same", 1)];
    let plan = plan_until(&backup, &now, true, 128, Some(5)).unwrap();
    assert_eq!(plan.fates, [Fate::Overwrite, Fate::Changed, Fate::Changed, Fate::Same]);
}
