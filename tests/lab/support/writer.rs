//! A paced client in the test's process, which notes the writes that the cluster acknowledges.

use crate::members::{Members, node};
use etcd_client::{Certificate, Client, ConnectOptions, Identity, TlsOptions};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

const PAUSE: Duration = Duration::from_millis(80);
const LIMIT: Duration = Duration::from_secs(3);

/// A client of one member, with the admin's certificate.
pub async fn connect(pki: &Path, address: &str) -> Option<Client> {
    let read = |name: &str| fs::read(pki.join(name)).ok();
    let tls = TlsOptions::new()
        .ca_certificate(Certificate::from_pem(read("ca.pem")?))
        .identity(Identity::from_pem(read("admin.pem")?, read("admin-key.pem")?))
        .domain_name(address);
    let options = ConnectOptions::new().with_tls(tls).with_connect_timeout(Duration::from_secs(1));
    Client::connect([format!("https://{address}:2379")], Some(options)).await.ok()
}

/// A running writer. It ends when it is dropped.
pub struct Writer<'a> {
    members: &'a Members<'a>,
    prefix: String,
    stop: Sender<()>,
    thread: JoinHandle<BTreeSet<String>>,
}

impl Members<'_> {
    /// Writes `PREFIX/1`, `PREFIX/2` and so on until it is stopped, through one member after the other.
    pub fn writer(&self, prefix: &str) -> Writer<'_> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let client = |host: &usize| runtime.block_on(connect(&self.pki, &self.site.lab.address(*host))).unwrap();
        let clients: Vec<Client> = self.hosts.iter().map(client).collect();
        let ((stop, stopped), own) = (mpsc::channel(), prefix.to_owned());
        let write = move || {
            let mut acknowledged = BTreeSet::new();
            for (number, mut client) in (1_u64..).zip(clients.into_iter().cycle()) {
                let key = format!("{own}/{number}");
                let put =
                    async { tokio::time::timeout(LIMIT, client.put(key.as_str(), number.to_string(), None)).await };
                if matches!(runtime.block_on(put), Ok(Ok(_))) {
                    acknowledged.insert(key);
                }
                if stopped.recv_timeout(PAUSE) != Err(RecvTimeoutError::Timeout) {
                    break;
                }
            }
            acknowledged
        };
        Writer { members: self, prefix: prefix.to_owned(), stop, thread: thread::spawn(write) }
    }
}

impl Writer<'_> {
    /// Stops the writer. Checks that every member has all acknowledged writes, and returns their number.
    #[track_caller]
    pub fn stop(self) -> usize {
        let Self { members, prefix, stop, thread } = self;
        drop(stop);
        let acknowledged = thread.join().unwrap();
        assert!(!acknowledged.is_empty(), "no write succeeded");
        for &host in &members.hosts {
            let there = members.etcdctl(host, &format!("get {prefix}/ --prefix --keys-only"));
            let there: BTreeSet<_> = there.lines().map(str::to_owned).collect();
            let lost: Vec<_> = acknowledged.difference(&there).collect();
            assert!(lost.is_empty(), "acknowledged, but missing on {}: {lost:?}", node(host));
        }
        acknowledged.len()
    }
}
