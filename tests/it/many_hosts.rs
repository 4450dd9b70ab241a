//! Runs the program with a thousand hosts. Each host is an SSH server with its own address in this process, which
//! returns a recorded answer. The test prints the program's time, memory and file descriptors.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stderr)]

use crate::program::isolated;
use std::collections::HashMap;
use std::fmt::Write as _;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use russh::keys::ssh_key::LineEnding;
use russh::keys::{Algorithm, PrivateKey, key::safe_rng};
use russh::server::{self, Auth, ChannelOpenHandle, Msg, Session, VerifiedPublicKey};
use russh::{Channel, ChannelId};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

/// The answer of a new Debian 12 host.
const FRESH: &str = include_str!("../../crates/model/src/host/facts/recorded/fresh.txt");

/// Only observes the hosts. A whole plan would also check the connections between all of them.
const OBSERVE: &str = "name: observe\nplays:\n  - name: Check the hosts\n    tasks: [preflight]\n";

/// The limits for a thousand hosts and a debug build. It takes up to 60 s of CPU time on a slow machine, if it runs alone.
const PROCESSOR: Duration = Duration::from_secs(80);
const MEMORY: u64 = 320 << 20;

/// Counts the hosts that are connected but were not yet observed.
#[derive(Default)]
struct Connected {
    now: AtomicUsize,
    most: AtomicUsize,
    observed: AtomicUsize,
}

/// Counts a host until it is dropped.
struct Connection(Arc<Connected>);

impl Connection {
    fn new(connected: &Arc<Connected>) -> Self {
        let now = connected.now.fetch_add(1, Ordering::SeqCst) + 1;
        connected.most.fetch_max(now, Ordering::SeqCst);
        Self(Arc::clone(connected))
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.0.now.fetch_sub(1, Ordering::SeqCst);
    }
}

/// SSH servers with an address of their own, which return a recorded answer.
struct Hosts {
    folder: TempDir,
    connected: Arc<Connected>,
    _tasks: JoinSet<()>,
}

impl Hosts {
    /// Starts `count` hosts, and writes the files that are needed to connect to them. Each answer takes `pause`.
    async fn start(count: usize, pause: Duration) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let host_key = PrivateKey::random(&mut safe_rng(), Algorithm::Ed25519).unwrap();
        let public = host_key.public_key().to_openssh().unwrap();
        let mut config = server::Config::default();
        config.keys = vec![host_key];
        config.nodelay = true;
        let config = Arc::new(config);
        let connected = Arc::new(Connected::default());
        let mut tasks = JoinSet::new();
        let mut inventory =
            String::from("cluster: many\nssh: { identity: ./id, known_hosts: ./known_hosts }\nhosts:\n");
        let mut known = String::new();
        for number in 0..count {
            let [.., high, low] = u32::try_from(number + 1).unwrap().to_be_bytes();
            let address = Ipv4Addr::new(127, 77, high, low);
            let listener = TcpListener::bind(SocketAddr::from((address, 0))).await.unwrap();
            let port = listener.local_addr().unwrap().port();
            let _ = writeln!(
                inventory,
                "  - {{ name: node{number:04}, address: 10.77.{high}.{low}, ssh: {{ address: {address}, port: {port} }} }}"
            );
            let _ = writeln!(known, "[{address}]:{port} {public}");
            // Each host needs a machine ID of its own.
            let machine = FRESH.lines().map(|line| match line.split_once(' ') {
                Some((id @ ("machine-id" | "boot-id"), _)) => format!("{id} {number:032x}\n"),
                _ => format!("{line}\n"),
            });
            let answer: Arc<str> = machine.collect::<String>().into();
            let (config, connected) = (Arc::clone(&config), Arc::clone(&connected));
            tasks.spawn(async move {
                let mut connections = JoinSet::new();
                while let Ok((stream, _)) = listener.accept().await {
                    stream.set_nodelay(true).unwrap();
                    let handler = Host {
                        connection: Some(Connection::new(&connected)),
                        answer: Arc::clone(&answer),
                        pause,
                        scripts: HashMap::new(),
                    };
                    let config = Arc::clone(&config);
                    connections.spawn(async move {
                        if let Ok(session) = server::run_stream(config, stream, handler).await {
                            let _ = session.await;
                        }
                    });
                }
            });
        }
        let write = |name: &str, text: &str| {
            let path = folder.path().join(name);
            fs::write(&path, text).unwrap();
            fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
        };
        let identity = PrivateKey::random(&mut safe_rng(), Algorithm::Ed25519).unwrap();
        write("id", &identity.to_openssh(LineEnding::LF).unwrap());
        write("known_hosts", &known);
        write("many.yaml", &inventory);
        write("observe.yaml", OBSERVE);
        Self { folder, connected, _tasks: tasks }
    }

    /// Runs the program on all hosts, in a shell with this `ulimit`.
    async fn observe(&self, limit: &str, flags: &str) -> Figures {
        let program = env!("CARGO_BIN_EXE_etcd-ha");
        let line = format!("{limit} && exec '{program}' plan -i many.yaml --playbook observe.yaml --plain {flags}");
        let begun = Instant::now();
        let child =
            isolated("sh", self.folder.path()).args(["-c", &line]).current_dir(self.folder.path()).spawn().unwrap();
        let process = Path::new("/proc").join(child.id().unwrap().to_string());
        let watching = tokio::task::spawn_blocking(move || watch(&process));
        let output = child.wait_with_output().await.unwrap();
        let took = begun.elapsed();
        let (memory, descriptors, processor) = watching.await.unwrap();
        Figures {
            took,
            processor,
            memory,
            descriptors,
            status: output.status.code(),
            stdout: String::from_utf8(output.stdout).unwrap(),
            stderr: String::from_utf8(output.stderr).unwrap(),
        }
    }
}

/// Resources and result of a run.
struct Figures {
    took: Duration,
    processor: Duration,
    memory: u64,
    descriptors: usize,
    status: Option<i32>,
    stdout: String,
    stderr: String,
}

/// The peak memory, the maximum number of file descriptors and the CPU time of a process.
fn watch(process: &Path) -> (u64, usize, Duration) {
    let (mut memory, mut descriptors, mut processor) = (0, 0, Duration::ZERO);
    while let Ok(status) = fs::read_to_string(process.join("status")) {
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
        // Without this line, the process has ended.
        let Some(kib) = peak.and_then(|peak| peak.split_whitespace().next()?.parse::<u64>().ok()) else { break };
        memory = memory.max(kib << 10);
        // Fields 14 and 15 contain the CPU time in hundredths of a second. Field 2 ends with the last bracket.
        let stat = fs::read_to_string(process.join("stat")).unwrap_or_default();
        let fields = stat.rsplit_once(')').map_or("", |(_, fields)| fields).split_whitespace();
        let ticks: u64 = fields.skip(11).take(2).filter_map(|field| field.parse::<u64>().ok()).sum();
        processor = processor.max(Duration::from_millis(10 * ticks));
        descriptors = descriptors.max(fs::read_dir(process.join("fd")).map_or(0, Iterator::count));
        std::thread::sleep(Duration::from_millis(20));
    }
    (memory, descriptors, processor)
}

/// A connection to a host.
struct Host {
    connection: Option<Connection>,
    answer: Arc<str>,
    pause: Duration,
    /// The expected length and the received part of the script, by channel.
    scripts: HashMap<ChannelId, (usize, Vec<u8>)>,
}

impl server::Handler for Host {
    type Error = russh::Error;

    async fn auth_publickey(&mut self, _: &str, _: VerifiedPublicKey<'_>) -> Result<Auth, russh::Error> {
        Ok(Auth::Accept)
    }

    async fn channel_open_session(
        &mut self,
        _: Channel<Msg>,
        reply: ChannelOpenHandle,
        _: &mut Session,
    ) -> Result<(), russh::Error> {
        reply.accept().await;
        Ok(())
    }

    async fn exec_request(&mut self, id: ChannelId, command: &[u8], session: &mut Session) -> Result<(), russh::Error> {
        // The command is `sh -c 'eval "$(head -c N)"'`.
        let command = String::from_utf8_lossy(command);
        let length = command.split_once("head -c ").and_then(|(_, rest)| rest.split_once(')')?.0.parse().ok());
        let Some(length) = length else { return session.channel_failure(id) };
        self.scripts.insert(id, (length, Vec::new()));
        session.channel_success(id)
    }

    async fn data(&mut self, id: ChannelId, data: &[u8], session: &mut Session) -> Result<(), russh::Error> {
        let Some((length, script)) = self.scripts.get_mut(&id) else { return Ok(()) };
        script.extend_from_slice(data);
        if script.len() < *length {
            return Ok(());
        }
        let text = String::from_utf8_lossy(script);
        let marker = text.strip_prefix("MARKER=").and_then(|text| text.lines().next()).expect("a marker").to_owned();
        self.scripts.remove(&id);
        tokio::time::sleep(self.pause).await;
        if let Some(Connection(connected)) = self.connection.take().as_ref() {
            connected.observed.fetch_add(1, Ordering::SeqCst);
        }
        // The last value counts.
        let clock = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs_f64();
        session.data(id, format!("{marker}\n{}clock {clock}\n\n{marker} 0\n", self.answer))?;
        session.exit_status_request(id, 0)?;
        session.eof(id)?;
        session.close(id)
    }
}

/// Raises the limit of file descriptors for `count` hosts. Returns false if that is not possible.
fn raise_file_limit(count: u64) -> bool {
    let needed = 2 * count + 200;
    let raised = rlimit::increase_nofile_limit(needed.max(8192));
    let enough = raised.is_ok_and(|limit| limit >= needed);
    if !enough {
        eprintln!("skipped: this needs {needed} file descriptors");
    }
    enough
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_thousand_hosts_can_be_observed() {
    const COUNT: usize = 1000;
    if !raise_file_limit(COUNT as u64) {
        return;
    }
    let hosts = Hosts::start(COUNT, Duration::ZERO).await;
    let figures = hosts.observe("ulimit -S -n 1024", "").await;
    let Figures { took, processor, memory, descriptors, status, stdout, stderr } = figures;
    eprintln!(
        "{COUNT} hosts: {:.1} s ({:.1} s CPU time), at most {} MiB, {descriptors} file descriptors and {} connections",
        took.as_secs_f64(),
        processor.as_secs_f64(),
        memory >> 20,
        hosts.connected.most.load(Ordering::SeqCst)
    );
    assert_eq!(status, Some(0), "{stdout}{stderr}");
    assert!(stderr.contains("many: no changes"), "{stderr}");
    assert_eq!(hosts.connected.observed.load(Ordering::SeqCst), COUNT);
    assert!(processor < PROCESSOR, "{processor:?}");
    assert!(memory < MEMORY, "{memory}");
}

/// `--forks` limits the number of connected hosts, not only the number of parallel tasks.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forks_limits_the_number_of_connected_hosts() {
    const COUNT: usize = 24;
    if !raise_file_limit(COUNT as u64) {
        return;
    }
    for (flags, most) in [("--forks 3", 3), ("--forks 1", 1), ("", 24)] {
        let hosts = Hosts::start(COUNT, Duration::from_millis(30)).await;
        let figures = hosts.observe("ulimit -S -n 1024", flags).await;
        assert_eq!(figures.status, Some(0), "{}{}", figures.stdout, figures.stderr);
        assert_eq!(hosts.connected.observed.load(Ordering::SeqCst), COUNT);
        let at_once = hosts.connected.most.load(Ordering::SeqCst);
        // On a busy machine, fewer hosts are connected at the same time.
        assert!(at_once <= most && at_once > most / 3, "{flags}: {at_once}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn too_few_file_descriptors_are_reported_before_connecting() {
    let hosts = Hosts::start(100, Duration::ZERO).await;
    let figures = hosts.observe("ulimit -n 120", "").await;
    let said = "a run on 100 hosts takes 164 open files, and this process may have 120";
    assert_eq!(figures.status, Some(2), "{}{}", figures.stdout, figures.stderr);
    assert!(figures.stderr.contains(said), "{}", figures.stderr);
    assert_eq!(hosts.connected.most.load(Ordering::SeqCst), 0);
    // The program raises a soft limit itself.
    let figures = hosts.observe("ulimit -S -n 64", "").await;
    assert_eq!(figures.status, Some(0), "{}{}", figures.stdout, figures.stderr);
}
