//! A real API server of Kubernetes, set up from the output of `connect kubeadm`.

pub mod authentication;
pub mod undelete;

use crate::fixture::require_micromamba;
use crate::members::{Members, node};
use crate::rewind;
use crate::site::{Inventory, Site};
use crate::terminal::Terminal;
use crate::upgrades::newest_releases;
use crate::versions::{late_3_5, version_of};
use crate::waiting::eventually;
use serde_json::{Value, json};
use std::fs;
use std::process::Command;
use std::time::Duration;
use undelete::{DEFINITIONS, THINGS};

const LIMIT: Duration = Duration::from_secs(240);
const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";
const PODS: &str = "/api/v1/namespaces/shop/pods";

/// The control plane on a host.
struct Kubernetes<'a> {
    site: &'a Site,
    node: String,
}

impl<'a> Kubernetes<'a> {
    fn start(site: &'a Site, host: usize) -> Self {
        let kubernetes = Self { site, node: node(host) };
        kubernetes.connect();
        kubernetes
    }

    /// Gives the API server the present files and endpoints.
    fn connect(&self) {
        let printed = self.site.run("connect kubeadm --control-plane-endpoint k8s.lab:6443").exits(0).stdout;
        self.site.write_file("cluster.yaml", &printed);
        self.script("api-server", &[self.site.path("cluster.yaml").to_str().unwrap()]);
    }

    #[track_caller]
    fn script(&self, command: &str, arguments: &[&str]) -> String {
        let mut script = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/kubernetes"));
        script.args([command, &self.node]).args(arguments).env("LAB_ID", self.site.lab.id().to_string());
        let output = script.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        eprint!("{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    /// The answer, or null if there is none.
    fn call(&self, path: &str, options: &str) -> Value {
        serde_json::from_slice(&self.site.lab.exec(&self.node, &format!("k '{path}' {options}")).stdout)
            .unwrap_or_default()
    }

    #[track_caller]
    fn create(&self, path: &str, object: &Value) {
        let answer = self.call(path, &format!("-d '{object}'"));
        assert!(answer["metadata"]["uid"].is_string(), "{answer}");
    }

    /// The names in a list from the API server's cache, which is what controllers see.
    fn names(&self, path: &str) -> Vec<String> {
        let list = self.call(&format!("{path}?resourceVersion=0"), "");
        list["items"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|item| item["metadata"]["name"].as_str().unwrap().to_owned())
            .collect()
    }

    /// Checks that a new object appears in a list, and in a watch that began before it.
    #[track_caller]
    fn assert_works(&self, name: &str) {
        // After an outage, the API server needs a moment to connect again.
        let mut version = Value::Null;
        eventually("the API server lists", LIMIT, || {
            version = self.call(&format!("{CONFIG_MAPS}?limit=1"), "")["metadata"]["resourceVersion"].take();
            version.is_string()
        });
        self.create(CONFIG_MAPS, &json!({ "metadata": { "name": name } }));
        eventually(&format!("`{name}` is listed"), LIMIT, || self.names(CONFIG_MAPS).iter().any(|own| own == name));
        let event = |from: &str| {
            let query = format!("watch=1&timeoutSeconds=2&fieldSelector=metadata.name={name}&resourceVersion={from}");
            self.call(&format!("{CONFIG_MAPS}?{query}"), "")
        };
        // A cache that was filled after that version tells its client to begin anew.
        let event = Some(event(version.as_str().unwrap()))
            .filter(|first| first["object"]["code"] != 410)
            .unwrap_or_else(|| event("0"));
        assert_eq!((&event["type"], &event["object"]["metadata"]["name"]), (&json!("ADDED"), &json!(name)), "{event}");
    }
}

fn inventory(site: &Site, hosts: &[usize]) -> Inventory {
    Inventory { settings: "watch-progress-notify-interval: 5s".to_owned(), ..site.inventory(hosts.iter().copied()) }
}

pub fn an_api_server_lives_through_all_changes_of_its_etcd() {
    require_micromamba();
    let (older, newer) = (version_of("trixie"), late_3_5());
    let mut site = Site::up_from(5, "clients").with_releases(&[&older, &newer]);
    site.version = older;
    site.write(&site.inventory(1..=3));
    site.run("deploy").exits(0);
    site.run("connect kubeadm").exits(0).says(&[
        "refuse etcd before 3.5.24",
        "watch-progress-notify",
        "--control-plane-endpoint",
    ]);
    let kubernetes = Kubernetes::start(&site, 5);
    kubernetes.assert_works("first");

    site.write(&inventory(&site, &[1, 2, 3]));
    site.run("deploy").exits(0).is_healthy(3);
    kubernetes.assert_works("changed");
    site.run(&format!("upgrade {newer}")).exits(0).is_healthy(3);
    kubernetes.assert_works("upgraded");
    for later in newest_releases(&newer.parse().unwrap()) {
        site.run(&format!("upgrade {later} --one-pass")).exits(0).is_healthy(3);
        kubernetes.assert_works(&format!("upgraded-to-{later}"));
    }

    let new = site.lab.address(4);
    let endpoints = format!("https://{}:2379,https://{new}:2379", site.lab.address(3));
    site.run(&format!("replace node01 --with node04={new}")).exits(0).says(&[
        &endpoints,
        "--etcd-servers",
        "kubeadm-config",
    ]);
    kubernetes.assert_works("replaced");
    site.run("status").exits(0).says(&["1 of the 3 endpoints of `apiserver-etcd-client` are stale"]);

    site.run("certs rotate-ca").exits(0).is_healthy(3);
    kubernetes.assert_works("both-cas");
    kubernetes.connect();
    site.run("certs rotate-ca --finish --yes").exits(0).is_healthy(3);
    kubernetes.assert_works("rotated");
    site.run("status --strict").exits(0);

    site.run("backup").exits(0);
    kubernetes.assert_works("after-the-backup");
    site.run("restore latest --yes-restore lab").exits(0).is_healthy(3);
    kubernetes.assert_works("restored");
    assert!(!kubernetes.names(CONFIG_MAPS).contains(&"after-the-backup".to_owned()));
    site.run("restore --undo --yes-restore lab").exits(0).is_healthy(3);
    kubernetes.assert_works("undone");
    let names = kubernetes.names(CONFIG_MAPS);
    assert!(names.contains(&"after-the-backup".to_owned()) && !names.contains(&"restored".to_owned()), "{names:?}");
}

/// The namespace `shop`: two pods of a deployment, one made by hand, and what cannot come back whole.
fn create_shop(kubernetes: &Kubernetes<'_>) {
    let pod = json!({ "containers": [{ "name": "web", "image": "none" }] });
    let (core, labels) = ("/api/v1/namespaces/shop", json!({ "app": "web" }));
    kubernetes.create("/api/v1/namespaces", &json!({ "metadata": { "name": "shop" } }));
    let template = json!({ "metadata": { "labels": labels }, "spec": pod });
    let spec = json!({ "replicas": 2, "selector": { "matchLabels": labels }, "template": template });
    kubernetes
        .create("/apis/apps/v1/namespaces/shop/deployments", &json!({ "metadata": { "name": "web" }, "spec": spec }));
    let spec = json!({ "type": "NodePort", "selector": labels, "ports": [{ "port": 80, "nodePort": 30080 }] });
    kubernetes.create(&format!("{core}/services"), &json!({ "metadata": { "name": "web" }, "spec": spec }));
    kubernetes.create(&format!("{core}/secrets"), &json!({ "metadata": { "name": "db" }, "data": { "key": "AP8A" } }));
    let spec = json!({ "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": "1" } }, "volumeName": "gone" });
    kubernetes
        .create(&format!("{core}/persistentvolumeclaims"), &json!({ "metadata": { "name": "data" }, "spec": spec }));
    let template = json!({ "spec": { "restartPolicy": "Never", "containers": pod["containers"] } });
    let spec = json!({ "suspend": true, "template": template });
    kubernetes
        .create("/apis/batch/v1/namespaces/shop/jobs", &json!({ "metadata": { "name": "import" }, "spec": spec }));
    eventually("the deployment has its pods", LIMIT, || kubernetes.names(PODS).len() == 2);
    kubernetes.create(PODS, &json!({ "metadata": { "name": "by-hand" }, "spec": pod }));
}

fn delete_shop(kubernetes: &Kubernetes<'_>) {
    kubernetes.call("/api/v1/namespaces/shop", "-X DELETE");
    eventually("the namespace is gone", LIMIT, || kubernetes.call("/api/v1/namespaces/shop", "")["code"] == 404);
}

/// Checks the pods after the deployment was scaled, which shows that its controllers have seen all objects.
#[track_caller]
fn assert_is_back(kubernetes: &Kubernetes<'_>) {
    let path = "/apis/apps/v1/namespaces/shop/deployments/web";
    for replicas in [2, 3, 2] {
        let scale = json!({ "metadata": { "name": "web" }, "spec": { "replicas": replicas } });
        assert_eq!(kubernetes.call(&format!("{path}/scale"), &format!("-X PUT -d '{scale}'"))["kind"], "Scale");
        eventually(&format!("there are {replicas} pods and the one by hand"), LIMIT, || {
            let pods = kubernetes.names(PODS);
            pods.len() == replicas + 1 && pods.contains(&"by-hand".to_owned())
        });
    }
    assert_eq!(kubernetes.call("/api/v1/namespaces/shop/secrets/db", "")["data"]["key"], "AP8A");
}

pub fn a_namespace_that_no_backup_has_comes_back() {
    require_micromamba();
    let site = Site::up_from(2, "clients").with_release();
    site.write(&inventory(&site, &[1]));
    site.run("deploy").exits(0);
    let kubernetes = Kubernetes::start(&site, 2);
    kubernetes.script("controllers", &[]);
    site.run("backup").exits(0);
    create_shop(&kubernetes);
    delete_shop(&kubernetes);
    rewind::compact(&Members::of(&site, 1));
    let (deletion, name) = rewind::rewind_largest(&site, "");
    assert_eq!(deletion["namespace"], "shop", "{deletion}");
    site.run(&format!("backup put-back {name} --namespace shop")).exits(0);
    assert_is_back(&kubernetes);
    assert_eq!(kubernetes.call("/api/v1/namespaces/shop", "")["status"]["phase"], "Active");
}

pub fn a_put_back_sets_off_no_deletion() {
    const SCALERS: &str = "/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers";
    const SETS: &str = "/apis/apps/v1/namespaces/default/statefulsets";
    const CLAIMS: &str = "/api/v1/namespaces/default/persistentvolumeclaims";
    require_micromamba();
    let site = Site::up_from(2, "clients").with_release();
    site.write(&inventory(&site, &[1]));
    site.run("deploy").exits(0);
    let kubernetes = Kubernetes::start(&site, 2);
    kubernetes.script("controllers", &[]);
    let named = |name: &str, spec: Value| json!({ "metadata": { "name": name }, "spec": spec });
    let labels = json!({ "app": "db" });
    let claim =
        named("d", json!({ "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": "1" } } }));
    let set = json!({ "replicas": 1, "ordinals": { "start": 5 }, "podManagementPolicy": "Parallel", "volumeClaimTemplates": [claim],
        "persistentVolumeClaimRetentionPolicy": { "whenScaled": "Delete" }, "selector": { "matchLabels": labels },
        "template": { "metadata": { "labels": labels }, "spec": { "containers": [{ "name": "db", "image": "none" }] } } });
    kubernetes.create(SETS, &named("s", set));
    let target = json!({ "apiVersion": "apps/v1", "kind": "StatefulSet", "name": "s" });
    kubernetes.create(SCALERS, &named("a", json!({ "scaleTargetRef": target, "maxReplicas": 1 })));
    kubernetes.create("/api/v1/nodes", &named("n", json!({ "taints": [{ "key": "k", "effect": "NoExecute" }] })));
    eventually("there is a claim", LIMIT, || kubernetes.names(CLAIMS) == ["d-s-5"]);
    site.run("backup").exits(0);
    kubernetes.call("/api/v1/nodes/n", "-X DELETE");
    kubernetes.create("/api/v1/nodes", &named("n", json!({})));
    site.run("backup put-back latest --prefix /registry/minions/ --overwrite --dry-run").exits(0).says(&["NoExecute"]);
    kubernetes.call(&format!("{SCALERS}/a"), "-X DELETE");
    site.run("backup put-back latest --namespace default --dry-run").exits(0).never_says(&["is not written"]);
    kubernetes.call(&format!("{SETS}/s/scale"), &format!("-X PUT -d '{}'", named("s", json!({ "replicas": 3 }))));
    eventually("there are three claims", LIMIT, || kubernetes.names(CLAIMS).len() == 3);
    for selection in ["--namespace default", "--prefix /registry/horizontalpodautoscalers/"] {
        site.run(&format!("backup put-back latest {selection}")).exits(0).says(&["`default/a` is not written"]);
    }

    undelete::create_things(&kubernetes);
    kubernetes.call(&format!("{DEFINITIONS}/things.x.io"), "-X DELETE");
    eventually("the definition is gone", LIMIT, || kubernetes.names(DEFINITIONS).is_empty());
    let (deletion, before) = rewind::rewind_largest(&site, "");
    assert!(deletion["definition"] == "things.x.io" && deletion["keys"] == 3, "{deletion}");
    let within = rewind::rewind(&site, &format!("--before-revision {}", deletion["last_revision"]));
    let put_back = |name: &str, group: &str| site.run(&format!("backup put-back {name} --prefix /registry/{group}/"));
    put_back(&before, "x.io").exits(0);
    put_back(&within, "apiextensions.k8s.io").exits(4).says(&["`things.x.io` was being deleted"]);
    put_back(&before, "apiextensions.k8s.io").exits(0);
    eventually("the objects are back", LIMIT, || kubernetes.names(THINGS).len() == 2);
    assert!(kubernetes.call(&format!("{DEFINITIONS}/things.x.io"), "")["metadata"]["deletionTimestamp"].is_null());
    assert_eq!((kubernetes.names(CLAIMS).len(), kubernetes.names(SCALERS).len()), (3, 0));
}

pub fn a_deleted_namespace_is_put_back() {
    require_micromamba();
    let site = Site::up_from(2, "clients").with_release();
    site.write(&inventory(&site, &[1]));
    site.run("deploy").exits(0);
    let kubernetes = Kubernetes::start(&site, 2);
    kubernetes.script("controllers", &[]);
    create_shop(&kubernetes);
    site.run("backup").exits(0);
    site.run("usage").exits(0).says(&["NAMESPACE, KIND", "\nshop "]);
    delete_shop(&kubernetes);
    kubernetes.assert_works("written-since");

    let diff = site.run("backup diff latest --namespace shop").exits(0).says(&["deleted  /registry/namespaces/shop\n"]);
    assert_eq!(diff.line_with("shop       pods").split_whitespace().last(), Some("3"), "{}", diff.report());
    site.run("backup put-back latest --namespace shop --dry-run").exits(0).says(&[
        "with a lease that still lives",
        "the node port 30080",
        "the job `shop/import` had not ended",
        "the volume `gone` of the claim `shop/data`",
        "nothing was written",
    ]);
    assert_eq!(kubernetes.call("/api/v1/namespaces/shop", "")["code"], 404);
    site.run("backup put-back latest --namespace shop").exits(0).never_says(&["left to the controllers"]);
    assert_is_back(&kubernetes);

    // Too many keys for one transaction, and a run that is killed between two.
    let many = format!(
        "k '/api/v1/namespaces/shop/configmaps?n=[1-300]' -d '{}' >/dev/null",
        json!({ "metadata": { "generateName": "c-" } })
    );
    site.lab.read("node02", &many);
    site.run("backup").exits(0);
    delete_shop(&kubernetes);
    let mut run = site.start("backup put-back latest --namespace shop");
    run.read_until("transaction 1 of 3");
    drop(run);
    site.run("backup put-back latest --namespace shop").exits(0);
    assert_is_back(&kubernetes);
    assert_eq!(
        kubernetes.names("/api/v1/namespaces/shop/configmaps").iter().filter(|name| name.starts_with("c-")).count(),
        300
    );
    assert!(kubernetes.names(CONFIG_MAPS).contains(&"written-since".to_owned()));
}

pub fn a_put_back_spares_volumes_and_encrypted_kinds() {
    const CLAIMS: &str = "/api/v1/namespaces/default/persistentvolumeclaims";
    const SECRETS: &str = "/api/v1/namespaces/default/secrets";
    require_micromamba();
    let site = Site::up_from(2, "clients").with_release();
    site.write(&inventory(&site, &[1]));
    site.run("deploy").exits(0);
    let encrypt_with = |name: &str| {
        let keys = json!([{ "name": name, "secret": format!("{name:A<43}=") }]);
        let resources = json!([{ "resources": ["secrets"], "providers": [{ "aesgcm": { "keys": keys } }] }]);
        let config = json!({ "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration", "resources": resources });
        site.lab.read("node02", &format!("echo '{config}' >/etc/encryption.json"));
    };
    encrypt_with("key1");
    let kubernetes = Kubernetes::start(&site, 2);
    kubernetes.script("controllers", &[]);
    let phase = |path: &str| kubernetes.call(path, "")["status"]["phase"].take();
    let bind = |claim: &str, volume: &str| {
        site.lab.read("node02", &format!("mkdir /tmp/{volume}; echo live >/tmp/{volume}/data"));
        let (modes, size) = (json!(["ReadWriteOnce"]), json!({ "storage": "1" }));
        let spec = json!({ "accessModes": modes, "capacity": size, "persistentVolumeReclaimPolicy": "Delete",
            "hostPath": { "path": format!("/tmp/{volume}") } });
        kubernetes.create("/api/v1/persistentvolumes", &json!({ "metadata": { "name": volume }, "spec": spec }));
        let spec = json!({ "accessModes": modes, "resources": { "requests": size }, "volumeName": volume });
        kubernetes.create(CLAIMS, &json!({ "metadata": { "name": claim }, "spec": spec }));
        eventually("the claim is bound", LIMIT, || phase(&format!("{CLAIMS}/{claim}")) == "Bound");
    };
    let release = |claim: &str, volume: &str| {
        kubernetes.call(&format!("{CLAIMS}/{claim}"), "-X DELETE");
        eventually("the volume is deleted", LIMIT, || {
            kubernetes.call(&format!("/api/v1/persistentvolumes/{volume}"), "")["code"] == 404
        });
    };
    bind("data", "old");
    let (sets, labels) = ("/apis/apps/v1/namespaces/default/statefulsets", json!({ "app": "db" }));
    let spec = json!({ "replicas": 1, "persistentVolumeClaimRetentionPolicy": { "whenScaled": "Delete" }, "selector": { "matchLabels": labels },
        "template": { "metadata": { "labels": labels }, "spec": { "containers": [{ "name": "db", "image": "none" }] } } });
    kubernetes.create(sets, &json!({ "metadata": { "name": "db" }, "spec": spec }));
    kubernetes.create(SECRETS, &json!({ "metadata": { "name": "db" } }));
    site.run("backup").exits(0);
    release("data", "old");
    bind("data", "new");
    let scale = json!({ "metadata": { "name": "db" }, "spec": { "replicas": 3 } });
    kubernetes.call(&format!("{sets}/db/scale"), &format!("-X PUT -d '{scale}'"));
    let claim = kubernetes.call(&format!("{CLAIMS}/data"), "");
    site.run("backup put-back latest --namespace default --overwrite --yes")
        .exits(0)
        .says(&["release its volume `new`", "`whenScaled: Delete`"]);
    site.run("backup put-back latest --prefix /registry/persistentvolumes/")
        .exits(0)
        .says(&["the claim `default/data` is gone"]);
    // By the end of this, the controllers have seen all earlier writes.
    bind("later", "later");
    release("later", "later");
    assert_eq!(kubernetes.call(&format!("{CLAIMS}/data"), ""), claim);
    assert_eq!(phase("/api/v1/persistentvolumes/new"), "Bound");
    assert_eq!(site.lab.read("node02", "cat /tmp/new/data"), "live");

    kubernetes.call(&format!("{SECRETS}/db"), "-X DELETE");
    encrypt_with("key2");
    kubernetes.connect();
    kubernetes.create(SECRETS, &json!({ "metadata": { "name": "other" } }));
    site.run("backup put-back latest --namespace default -o json")
        .fails(4, "backup.other-encryption")
        .says(&["`aesgcm:v1:key1`"]);
    site.run("backup put-back latest --namespace default --other-encryption --dry-run")
        .exits(0)
        .says(&["`aesgcm:v1:key1`"]);
    assert_eq!(kubernetes.call(SECRETS, "")["items"].as_array().map(Vec::len), Some(1));
}

/// The client always has a write in flight. The member is a follower, since a change of the leader can drop a write, too.
pub fn a_follower_sends_an_api_server_away_before_it_stops() {
    require_micromamba();
    let site = Site::up_from(4, "clients").with_release();
    site.write(&inventory(&site, &[1, 2, 3]));
    site.run("deploy").exits(0);
    let (kubernetes, leader) = (Kubernetes::start(&site, 4), Members::of(&site, 3).leader());
    kubernetes.script("load", &["0"]);
    let followers: Vec<String> = (1..=3).filter(|host| *host != leader).map(node).collect();
    site.run(&format!("restart --limit {}", followers.join(","))).exits(0);
    let result = kubernetes.script("result", &[]);
    let [good, failed] = result.split_whitespace().map(|count| count.parse::<usize>().unwrap()).collect::<Vec<_>>()[..]
    else {
        panic!("{result}")
    };
    // etcd cancels the request that it is working on when it gets the signal.
    assert!(good > 100 && failed <= followers.len(), "{good} writes succeeded, {failed} failed");
    for follower in &followers {
        let journal = site.lab.read(follower, "journalctl -u etcd -o cat");
        let (before, _) = journal.split_once("received signal").unwrap_or_else(|| panic!("{journal}"));
        assert!(!before.contains("Stopping etcd.service"), "the unit closed the connections first\n{journal}");
    }
}

pub fn keys_are_put_back_beside_other_writes() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    let lease = members.etcdctl(1, "lease grant 9000").split(' ').nth(1).unwrap().to_owned();
    for words in [
        "put /a/gone 1",
        "put /a/changed 1",
        "put /a/empty ''",
        "put /b/gone 1",
        &format!("put /a/leased 1 --lease {lease}"),
    ] {
        members.etcdctl(1, words);
    }
    // Together more than a request can have.
    site.lab.read(
        "node01",
        &format!("for n in 1 2 3; do head -c 900000 /dev/urandom | {} put /a/large$n; done", members.etcdctl_line(1)),
    );
    let large = || members.etcdctl(1, "get /a/large --prefix | sha256sum");
    let before = large();
    site.run("backup").exits(0);
    for words in ["del / --prefix", "put /a/changed 2", "put /a/new 1"] {
        members.etcdctl(1, words);
    }
    site.run("backup put-back latest").exits(2);
    site.run("backup put-back latest --prefix /*/gone").exits(1).says(&["a prefix has no wildcards"]);
    site.run("backup put-back latest --prefix /a/").exits(0).says(&[
        "6 keys absent",
        "1 key changed since",
        "put back 6 keys",
    ]);
    let keys = members.etcdctl(1, "get / --prefix --keys-only").split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(keys, "/a/changed /a/empty /a/gone /a/large1 /a/large2 /a/large3 /a/leased /a/new");
    members.etcdctl(1, &format!("lease revoke {lease}"));
    assert_eq!(members.etcdctl(1, "get /a/leased"), "");
    assert_eq!((large(), members.etcdctl(1, "get /a/changed --print-value-only")), (before, "2".to_owned()));
    site.run("backup put-back latest --prefix /a/ --overwrite").exits(2).says(&["`--yes`"]);
    site.run("backup put-back latest --prefix /a/ --overwrite --yes").exits(0).says(&["put back 1 key"]);
    assert_eq!(members.etcdctl(1, "get /a/changed --print-value-only"), "1");
    site.run("backup put-back latest --prefix /a/")
        .exits(0)
        .says(&["1 key skipped for a lease", "nothing was written"]);

    // At a terminal, with a host down.
    site.lab.run(&["kill", "node03"]);
    let put = format!("{} put /a/changed 3", members.etcdctl_line(1));
    eventually("two members take writes", LIMIT, || site.lab.exec("node01", &put).status.success());
    for (answer, value) in [("n\n", "3"), ("y\n", "1")] {
        let mut terminal = Terminal::open(&site, "etcd-ha backup put-back latest --prefix /a/ --overwrite -i lab.yaml");
        terminal.wait_for("Write 1 key? [y/N]", 1);
        terminal.press(answer);
        let (code, screen) = terminal.end();
        assert_eq!(code == Some(0), value == "1", "{screen}");
        assert_eq!(members.etcdctl(1, "get /a/changed --print-value-only"), value, "{screen}");
    }
    site.lab.run(&["start", "node03"]);

    members.etcdctl(1, "del /a/large --prefix");
    site.write_settings("quota-backend-bytes: 4000000");
    site.run("backup put-back latest --prefix /a/ -o json").fails(4, "backup.no-room-for-keys");
    site.run("history").exits(0).says(&["put-back"]);
}

pub fn no_change_of_members_cuts_a_client_off() {
    let site = Site::up(3).with_release();
    let address = |host: usize| site.lab.address(host);
    site.write(&site.inventory(1..=1));
    site.run("deploy").exits(0);
    site.run("connect patroni").exits(0);
    let replace = format!("replace node01 --with node02={}", address(2));
    site.run(&replace).exits(4).says(&["`patroni` would have no endpoint left", "nothing was changed"]);
    site.run(&format!("{replace} --cut-off-clients --dry-run"))
        .exits(0)
        .says(&["would have no endpoint left", "afterwards:"]);

    // The run ends while the new member has no vote.
    site.write(&site.inventory(1..=3));
    let playbook = site.run_with("playbook show deploy").exits(0).stdout;
    site.write_file("learner.yaml", &playbook.replace(", promote_member]", "]"));
    let mut run = site.start("deploy --playbook learner.yaml --limit node02");
    run.read_until("node02 restart: changed");
    drop(run);
    let connects = |from: &str| {
        site.lab.exec(from, &format!("timeout 3 bash -c ': </dev/tcp/{}/2379'", address(2))).status.success()
    };
    eventually("the learner listens", LIMIT, || connects("node02"));
    assert!(!connects("node03"), "a client reaches the learner");
    site.run("deploy").exits(0).is_healthy(3).says(&[&format!("https://{}:2379", address(3)), "`etcd3.hosts`"]);
    assert!(connects("node03"));
    assert_eq!(site.lab.read("node02", "ip rule | grep blackhole; ls /run | grep learner; :"), "");

    site.write(&site.inventory(2..=3));
    site.run("deploy --prune").exits(4).says(&["would have no endpoint left", "connect patroni"]);
    site.write(&site.inventory(1..=3));
    site.run("remove node01").exits(4).says(&["would have no endpoint left"]);
    site.run("connect patroni").exits(0);
    let watch = format!("{} watch key", Members::of(&site, 3).etcdctl_line(1));
    site.lab.read("node03", &format!("systemd-run --quiet --unit watch {watch}"));
    let is_connected = format!("ss -Htn state established '( sport = :2379 )' | grep -q {}", address(3));
    eventually("the client is connected", LIMIT, || site.lab.exec("node01", &is_connected).status.success());
    site.run("remove node01").exits(0).says(&[&format!("clients on {} are connected only to `node01`", address(3))]);
    site.run("status --strict").exits(3).says(&["1 of the 3 endpoints of `patroni` are stale"]);
    site.run("connect patroni").exits(0);
    site.run("status").exits(0).never_says(&["stale"]);
    let record = fs::read_to_string(site.path("lab.pki/connected/patroni.patroni")).unwrap();
    assert_eq!(record, format!("https://{}:2379\nhttps://{}:2379\n", address(2), address(3)));
}
