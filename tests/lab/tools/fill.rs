//! Fills a cluster with made-up objects of Kubernetes: `fill ADDRESS PKI_FOLDER KEYS [bare|random]`. For `tests/lab/bench`.
//!
//! Each key takes about 4 kB of the database. Nine of ten are JSON with random IDs, and the others are secrets of random bytes.
//! Each run writes the same keys and owners with other values. With `bare`, the objects have only their metadata.
//! With `random`, the values are random bytes that fill their pages, so the database does not compress.

use data_encoding::{BASE64, HEXLOWER};
use etcd::api::MemberAddress;
use futures::{StreamExt as _, TryStreamExt as _};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _, random_range};
use rpc::{Access, GuardedPut, MemberClient};
use std::time::Duration;

const PER_TRANSACTION: usize = 100;
const RANDOM_VALUE_BYTES: usize = 3900;
const KINDS: [&str; 4] = ["pods", "replicasets", "deployments", "statefulsets"];

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut words: Vec<String> = std::env::args().skip(1).collect();
    let is_bare = words.pop_if(|last| last == "bare").is_some();
    let is_random = words.pop_if(|last| last == "random").is_some();
    let [address, pki, keys] = &words[..] else {
        return Err("usage: fill ADDRESS PKI_FOLDER KEYS [bare|random]".into());
    };
    let read = |name: &str| std::fs::read_to_string(format!("{pki}/{name}.pem"));
    let access = Access { ca: read("ca")?, certificate: read("admin")?, key: read("admin-key")?.into(), login: None };
    let member = MemberAddress::new(address, address, 2379);
    let client = MemberClient::direct(&member, &access, Duration::from_secs(60)).await?;
    let write = |batch: usize| {
        let numbers = batch * PER_TRANSACTION..(batch + 1) * PER_TRANSACTION;
        let mut puts: Vec<GuardedPut> = numbers.map(|number| object(number, is_bare)).collect();
        if is_random {
            for put in &mut puts {
                put.value = random(RANDOM_VALUE_BYTES);
            }
        }
        client.put_guarded(puts)
    };
    let writes = futures::stream::iter(0..keys.parse::<usize>()? / PER_TRANSACTION).map(write).buffer_unordered(4);
    Ok(writes.try_for_each(async |_| Ok(())).await?)
}

fn random(length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    rand::fill(&mut bytes[..]);
    bytes
}

fn id(length: usize) -> String {
    HEXLOWER.encode(&random(length))
}

fn object(number: usize, is_bare: bool) -> GuardedPut {
    let mut names = SmallRng::seed_from_u64(number as u64);
    let mut below = |limit: u64| names.random_range(0..limit);
    let (namespace, app) = (format!("team-{}", below(500)), format!("service-{}", below(5000)));
    let name = format!("{app}-{:010x}-{:06x}", below(1 << 40), below(1 << 24));
    let kind = if number.is_multiple_of(10) { "secrets" } else { KINDS[number % KINDS.len()] };
    let body = match kind {
        _ if is_bare => r#""spec":{}"#.to_owned(),
        "secrets" => format!(r#""data":{{"tls.key":"{}"}}"#, BASE64.encode(&random(1500))),
        _ => workload(&app),
    };
    let (uid, owner, created) = (id(16), format!("{:032x}", names.random::<u128>()), time());
    // These owners do not exist, so `put-back` leaves their dependents out.
    let owners = match kind {
        "pods" | "replicasets" => {
            format!(r#"{{"apiVersion":"apps/v1","name":"{app}","uid":"{owner}","controller":true}}"#)
        }
        _ => String::new(),
    };
    let value = format!(
        r#"{{"kind":"{kind}","apiVersion":"v1","metadata":{{"name":"{name}","namespace":"{namespace}","uid":"{uid}","creationTimestamp":"{created}","labels":{{"app.kubernetes.io/name":"{app}"}},"ownerReferences":[{owners}]}},{body}}}"#
    );
    GuardedPut {
        key: format!("/registry/{kind}/{namespace}/{name}").into(),
        value: value.into(),
        lease: 0,
        expected: 0,
        other: None,
    }
}

fn time() -> String {
    let [month, day, hour, minute, second] = [1..13, 1..29, 0..24, 0..60, 0..60].map(random_range::<u8, _>);
    format!("2026-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}Z")
}

fn workload(app: &str) -> String {
    let container = |name: &str| {
        let (image, port, memory, volume) = (id(32), random_range(1024..9999), random_range(64..4096), id(3));
        format!(
            r#"{{"name":"{name}","image":"images.example/{name}@sha256:{image}","ports":[{{"containerPort":{port},"protocol":"TCP"}}],"resources":{{"limits":{{"memory":"{memory}Mi"}},"requests":{{"cpu":"100m"}}}},"volumeMounts":[{{"name":"kube-api-access-{volume}","readOnly":true,"mountPath":"/var/run/secrets/kubernetes.io/serviceaccount"}}],"readinessProbe":{{"httpGet":{{"path":"/healthz","port":{port}}},"periodSeconds":10,"failureThreshold":3}},"terminationMessagePath":"/dev/termination-log","imagePullPolicy":"IfNotPresent"}}"#
        )
    };
    let state = |name: &str| {
        let (started, id) = (time(), id(32));
        format!(
            r#"{{"name":"{name}","state":{{"running":{{"startedAt":"{started}"}}}},"ready":true,"restartCount":0,"containerID":"containerd://{id}"}}"#
        )
    };
    let condition = |kind: &str| {
        format!(r#"{{"type":"{kind}","status":"True","lastProbeTime":null,"lastTransitionTime":"{}"}}"#, time())
    };
    let (containers, states) = ([app, "proxy"].map(container).join(","), [app, "proxy"].map(state).join(","));
    let conditions = ["Initialized", "Ready", "ContainersReady", "PodScheduled"].map(condition).join(",");
    let (node, address) = (random_range(0..250), random_range(0..250));
    format!(
        r#""spec":{{"containers":[{containers}],"restartPolicy":"Always","dnsPolicy":"ClusterFirst","serviceAccountName":"{app}","nodeName":"worker-{node}","schedulerName":"default-scheduler"}},"status":{{"phase":"Running","conditions":[{conditions}],"podIP":"10.244.{node}.{address}","containerStatuses":[{states}]}}"#
    )
}
