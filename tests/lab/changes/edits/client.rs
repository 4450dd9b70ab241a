//! The judge of an edit: a client outside of the hosts, which was set up before and never learns anything new.

use crate::members::node;
use crate::site::Site;
use crate::waiting::eventually;
use etcd_client::{Certificate, Client, ConnectOptions, Identity, TlsOptions};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

pub const PASSWORD: &str = "of-the-lab";
const LIMIT: Duration = Duration::from_secs(15);

/// The host's address in a second network.
pub fn second(site: &Site, host: usize) -> String {
    format!("10.19.{}.{}", site.lab.id(), 200 + host)
}

/// One write through a new connection.
#[derive(Debug, Clone)]
struct Write {
    /// The folder with the client's files.
    folder: PathBuf,
    address: String,
    /// The name for TLS. `None` is HTTP.
    name: Option<String>,
    has_certificate: bool,
    has_password: bool,
    size: usize,
}

impl Write {
    fn at(site: &Site, address: String) -> Self {
        let name = Some(address.clone());
        Self { folder: site.path("client"), address, name, has_certificate: true, has_password: false, size: 1 }
    }

    fn works(&self, key: &str) -> bool {
        let read = |name: &str| fs::read(self.folder.join(name)).unwrap();
        let mut options = ConnectOptions::new();
        if let Some(name) = &self.name {
            let mut tls = TlsOptions::new().ca_certificate(Certificate::from_pem(read("ca.pem"))).domain_name(name);
            if self.has_certificate {
                tls = tls.identity(Identity::from_pem(read("app.pem"), read("app-key.pem")));
            }
            options = options.with_tls(tls);
        }
        if self.has_password {
            options = options.with_user("app", PASSWORD);
        }
        let url = format!("{}://{}:2379", if self.name.is_some() { "https" } else { "http" }, self.address);
        let put = async { Client::connect([url], Some(options)).await?.put(key, vec![b'.'; self.size], None).await };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        matches!(runtime.block_on(async { tokio::time::timeout(LIMIT, put).await }), Ok(Ok(_)))
    }
}

/// A way to use a member.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Use {
    pub url: String,
    /// What else it needs, in words that the announcement of a loss has.
    pub needs: Vec<String>,
    pub lacks_credentials: bool,
}

fn curl(folder: &Path, url: &str, options: &str) -> bool {
    let words = format!("-sfk -o /dev/null --noproxy * -m 15 --cert app.pem --key app-key.pem {options} {url}/health");
    Command::new("curl").args(words.split_whitespace()).current_dir(folder).status().unwrap().success()
}

/// The uses that work now: all kinds at the first member, and the plain one at the others.
pub fn working_uses(site: &Site, has_auth: bool) -> BTreeSet<Use> {
    let at = |address: String| Write { has_password: has_auth, ..Write::at(site, address) };
    let plain = at(site.lab.address(1));
    let mut writes = vec![
        (Write { size: 400_000, ..plain.clone() }, "max-request-bytes"),
        (Write { has_password: false, ..plain.clone() }, "the login by client certificate"),
    ];
    writes.extend([at(second(site, 1)), at(site.lab.address(2)), at(site.lab.address(3))].map(|write| (write, "")));
    for name in [node(1), "etcd.lab.test".to_owned(), site.lab.address(1)] {
        writes.push((Write { name: Some(name), ..plain.clone() }, ""));
    }
    for (address, has_password) in
        [(site.lab.address(1), has_auth), (site.lab.address(1), false), (second(site, 1), false)]
    {
        let anonymous = Write { has_certificate: false, has_password, ..at(address) };
        writes.extend([(Write { name: None, ..anonymous.clone() }, ""), (anonymous, "without a client certificate")]);
    }
    let mut uses = BTreeSet::new();
    for (write, need) in writes.into_iter().filter(|(write, _)| write.works("use")) {
        let url = format!("{}://{}:2379", if write.name.is_some() { "https" } else { "http" }, write.address);
        let name = write.name.map(|name| format!("the name {name} "));
        let needs = name.into_iter().chain([need.to_owned()]).filter(|need| !need.is_empty()).collect();
        uses.insert(Use { url, needs, lacks_credentials: !write.has_certificate && !write.has_password });
    }
    for (scheme, port, options, need) in
        [("https", 2379, "--tls-max 1.2", Some("TLS 1.2")), ("https", 2381, "", None), ("http", 2381, "", None)]
    {
        let url = format!("{scheme}://{}:{port}", plain.address);
        if curl(&plain.folder, &url, options) {
            uses.insert(Use {
                url,
                needs: Vec::from_iter(need.map(str::to_owned)),
                lacks_credentials: scheme == "http",
            });
        }
    }
    uses
}

/// A process that ends when it is dropped.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// It watches keys, keeps a lease alive, and writes through new connections, trying one endpoint after the other.
pub struct RunningClient {
    watched: PathBuf,
    _watch: Process,
    lease: Process,
    stop: Sender<()>,
    /// The keys that it has written, and those that no endpoint took.
    writer: JoinHandle<(Vec<String>, Vec<String>)>,
}

impl RunningClient {
    /// It logs in with its password if its certificate does not suffice.
    pub fn start(site: &Site, addresses: &[String]) -> Self {
        let mut writes: Vec<Write> = addresses.iter().map(|address| Write::at(site, address.clone())).collect();
        let has_password = !writes[0].works("use");
        writes.iter_mut().for_each(|write| write.has_password = has_password);
        let endpoints: Vec<String> = addresses.iter().map(|address| format!("https://{address}:2379")).collect();
        let etcdctl = |words: &str| {
            let mut command = Command::new(site.path("release/etcdctl"));
            command.args(["--endpoints", &endpoints.join(",")]).current_dir(site.path("client")).env_clear();
            command.args(
                format!("--cacert ca.pem --cert app.pem --key app-key.pem --dial-timeout 15s {words}").split(' '),
            );
            command.envs(has_password.then(|| ("ETCDCTL_USER", format!("app:{PASSWORD}")))).stderr(Stdio::null());
            command
        };
        let watched = site.path("watched");
        let watch = Process(etcdctl("watch --prefix ledger/").stdout(File::create(&watched).unwrap()).spawn().unwrap());
        let granted = String::from_utf8(etcdctl("lease grant 30").output().unwrap().stdout).unwrap();
        let keep_alive = format!("lease keep-alive {}", granted.split(' ').nth(1).unwrap());
        let lease = Process(etcdctl(&keep_alive).stdout(Stdio::null()).spawn().unwrap());
        eventually("the watch has begun", LIMIT, || {
            writes[0].works("ledger/0") && fs::metadata(&watched).unwrap().len() > 0
        });
        let (stop, stopped) = mpsc::channel();
        let write = move || {
            let (mut written, mut failed) = (Vec::new(), Vec::new());
            for number in 1.. {
                let is_last = stopped.recv_timeout(Duration::from_millis(300)) != Err(RecvTimeoutError::Timeout);
                let key = format!("ledger/{number}");
                writes.rotate_left(1);
                if writes.iter().any(|write| write.works(&key)) { &mut written } else { &mut failed }.push(key);
                if is_last {
                    break;
                }
            }
            (written, failed)
        };
        Self { watched, _watch: watch, lease, stop, writer: thread::spawn(write) }
    }

    /// Checks that each write succeeded, that the watch has seen each, and that the lease is still kept alive.
    #[track_caller]
    pub fn assert_undisturbed(mut self) {
        drop(self.stop);
        let (written, failed) = self.writer.join().unwrap();
        assert!(failed.is_empty(), "no endpoint took {failed:?}");
        eventually("the watch has seen every write", 2 * LIMIT, || {
            let seen = fs::read_to_string(&self.watched).unwrap();
            written.iter().all(|key| seen.lines().any(|line| line == key))
        });
        assert!(self.lease.0.try_wait().unwrap().is_none(), "the lease has ended");
    }
}
