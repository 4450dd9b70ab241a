//! Compares our hash of a snapshot with that of real etcd, in random histories. `ETCD_HA_SEED` chooses other ones.

use crate::fixture::releases;
use crate::site::shell;
use crate::versions::at_hand;
use etcd::snapshot::Keyspace;
use etcd_client::{Client, CompactionOptions, DeleteOptions};
use rand::prelude::*;
use std::io::{BufRead as _, BufReader};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Stdio};

const STEPS: usize = 200;

/// A single member on this machine.
struct Etcd(Child);

impl Drop for Etcd {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}

fn start(folder: &Path, version: &str) -> (Etcd, String) {
    shell(folder, &format!("tar -xzf {}/v{version}/etcd-*.tar.gz --strip-components=1", releases().display()));
    // No other test takes a port of this address.
    let free = [(); 2].map(|()| TcpListener::bind("127.0.0.77:0").unwrap());
    let [client, peer] = free.map(|port| format!("http://{}", port.local_addr().unwrap()));
    let flags = format!(
        "--listen-client-urls {client} --advertise-client-urls {client} --listen-peer-urls {peer} \
         --initial-advertise-peer-urls {peer} --initial-cluster default={peer}"
    );
    let mut command = Command::new(folder.join("etcd"));
    let mut etcd =
        Etcd(command.args(flags.split(' ')).current_dir(folder).env_clear().stderr(Stdio::piped()).spawn().unwrap());
    let mut log = BufReader::new(etcd.0.stderr.take().unwrap()).lines().map_while(Result::ok);
    assert!(log.any(|line| line.contains("ready to serve client requests")), "etcd {version} did not start");
    std::thread::spawn(move || log.count());
    (etcd, client)
}

async fn snapshot(client: &mut Client, path: &Path) -> Keyspace {
    let (mut stream, mut bytes) = (client.snapshot().await.unwrap(), Vec::new());
    while let Some(part) = stream.message().await.unwrap() {
        bytes.extend(part.blob());
    }
    std::fs::write(path, bytes).unwrap();
    Keyspace::open(path).unwrap()
}

async fn compare(url: &str, folder: &Path, seed: u64, version: &str) {
    let (mut client, mut random) = (Client::connect([url], None).await.unwrap(), StdRng::seed_from_u64(seed));
    let (mut compacted, mut without_keys, mut earlier) = (0, 0, Vec::new());
    for step in 0..STEPS {
        let key = format!("k{}", random.random_range(0..4));
        let revision = earlier.last().map_or(1, |(revision, _)| *revision);
        match random.random_range(0..10) {
            0..2 => drop(client.delete(key, None).await.unwrap()),
            2..4 => drop(client.delete("k", Some(DeleteOptions::new().with_prefix())).await.unwrap()),
            4..6 if compacted < revision => {
                compacted = random.random_range(compacted + 1..=revision);
                client.compact(compacted, Some(CompactionOptions::new().with_physical())).await.unwrap();
            }
            _ => drop(client.put(key, vec![b'v'; random.random_range(0..3000)], None).await.unwrap()),
        }
        let keys = snapshot(&mut client, &folder.join(format!("{step}.db"))).await;
        let (theirs, what) = (client.hash_kv(0).await.unwrap(), format!("etcd {version}, seed {seed}, step {step}"));
        assert_eq!(keys.hash(keys.compacted).unwrap(), theirs.hash(), "{what}");
        without_keys += usize::from(compacted > 0 && keys.count() == 0);
        // A backup is also verified after further writes and compactions.
        earlier.retain(|(revision, _): &(i64, Keyspace)| *revision > compacted);
        if let Some((revision, keys)) = earlier.choose(&mut random) {
            let theirs = client.hash_kv(*revision).await.unwrap();
            assert_eq!(keys.hash(theirs.compact_version()).unwrap(), theirs.hash(), "{what}, revision {revision}");
        }
        earlier.push((theirs.header().unwrap().revision(), keys));
    }
    assert!(without_keys > 0, "seed {seed} never empties a compacted database");
}

pub fn our_hash_is_that_of_etcd() {
    let seed = std::env::var("ETCD_HA_SEED").map_or(1, |seed| seed.parse().unwrap());
    for (seed, version) in (seed..).zip(at_hand().iter().map(ToString::to_string)) {
        let folder = tempfile::tempdir().unwrap();
        let (_etcd, url) = start(folder.path(), &version);
        tokio::runtime::Runtime::new().unwrap().block_on(compare(&url, folder.path(), seed, &version));
    }
}
