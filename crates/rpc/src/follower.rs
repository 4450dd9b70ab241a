//! Has a private etcd apply raft entries, as the leader of its cluster (etcd, `server/etcdserver/api/rafthttp`).
//!
//! That cluster has two members, and only the follower is a process. A follower never ends a lease and never compacts by itself, so its
//! data depends on the entries alone. It cannot answer its leader; its metrics show how far it is.

use etcd::identity::{MemberId, cluster_id, member_id};
use etcd::snapshot::StoredCluster;
use prost::Message;
use prost::bytes::Bytes;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;

/// The options that `etcdutl snapshot restore` and `etcd` share. All paths and sockets are in the working folder.
pub const CLUSTER_OPTIONS: &str = "--name follower --data-dir data --initial-advertise-peer-urls unix://follower:0 \
    --initial-cluster follower=unix://follower:0,leader=unix://leader:0 --initial-cluster-token replay";
/// The other options of `etcd`. Alarms come from the entries, and not from a quota. etcd extends each lease to 1.5 election
/// timeouts, so that has to be less than a second. With `--pre-vote`, elections without an answer change nothing.
pub const SERVER_OPTIONS: &str = "--listen-peer-urls unix://follower:0 --listen-client-urls unix://client:0 \
    --advertise-client-urls unix://client:0 --listen-metrics-urls unix://metrics:0 --pre-vote --election-timeout 600 \
    --quota-backend-bytes -1 --snapshot-count 5000 --max-wals 1 --unsafe-no-fsync --log-level error";

/// The two entries that add the members have the term 1, and all later ones the term 2.
const BOOTSTRAP: u64 = 2;
/// etcd keeps so many entries before its last raft snapshot in memory. Empty ones take their place after each `PART` bytes.
const KEPT_ENTRIES: usize = 5000;
const PART: usize = 32 << 20;
/// The time limit for each call.
const LIMIT: Duration = Duration::from_secs(1800);
/// `raftpb.MsgApp`
const APPEND: u64 = 3;

/// Fields of `raftpb.Message`.
#[derive(Message)]
struct Append {
    #[prost(uint64, tag = "1")]
    kind: u64,
    #[prost(uint64, tag = "2")]
    to: u64,
    #[prost(uint64, tag = "3")]
    from: u64,
    #[prost(uint64, tag = "4")]
    term: u64,
    #[prost(uint64, tag = "5")]
    previous_term: u64,
    #[prost(uint64, tag = "6")]
    previous_index: u64,
    #[prost(message, repeated, tag = "7")]
    entries: Vec<Entry>,
    #[prost(uint64, tag = "8")]
    commit: u64,
}

#[derive(Message)]
struct Entry {
    #[prost(uint64, required, tag = "1")]
    kind: u64,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(uint64, tag = "3")]
    index: u64,
    #[prost(bytes = "bytes", tag = "4")]
    data: Bytes,
}

/// An `InternalRaftRequest` which says that no downgrade is under way. All versions store that, whatever users and alarms there are.
#[derive(Message)]
struct NoDowngrade {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(message, required, tag = "1302")]
    downgrade: (),
}

fn id_of(name: &str) -> MemberId {
    member_id(&[format!("unix://{name}:0")], "replay")
}

pub struct Follower {
    /// Its working folder. The path may be too long for the address of a socket.
    folder: File,
    /// The last entry that it has got.
    index: u64,
    /// The number of bytes since the last empty entries.
    sent: usize,
}

impl Follower {
    /// Waits until the etcd with this working folder listens.
    ///
    /// # Errors
    /// That takes too long. All other methods also fail if etcd has ended.
    pub async fn connect(folder: &Path) -> io::Result<Self> {
        let follower = Self { folder: File::open(folder)?, index: BOOTSTRAP, sent: 0 };
        until(async || Ok(UnixStream::connect(follower.path("metrics:0")).await.is_ok())).await?;
        Ok(follower)
    }

    fn path(&self, name: &str) -> PathBuf {
        format!("/proc/self/fd/{}/{name}", self.folder.as_raw_fd()).into()
    }

    #[must_use]
    pub fn database(&self) -> PathBuf {
        self.path("data/member/snap/db")
    }

    /// Applies the data of at least one entry. Returns the revision after that.
    pub async fn apply(&mut self, mut requests: Vec<Bytes>) -> io::Result<i64> {
        self.sent += requests.iter().map(Bytes::len).sum::<usize>();
        if self.sent > PART {
            self.sent = 0;
            requests.resize(requests.len() + KEPT_ENTRIES, Bytes::new());
        }
        let (previous, to, from) = (self.index, id_of("follower"), id_of("leader"));
        self.index += requests.len() as u64;
        let entries =
            requests.into_iter().zip(previous + 1..).map(|(data, index)| Entry { kind: 0, term: 2, index, data });
        let append = Append {
            kind: APPEND,
            to: to.0,
            from: from.0,
            term: 2,
            previous_term: if previous == BOOTSTRAP { 1 } else { 2 },
            previous_index: previous,
            entries: entries.collect(),
            commit: self.index,
        };
        let head =
            format!("POST /raft HTTP/1.0\r\nX-Server-Version: 3.5.0\r\nX-Etcd-Cluster-ID: {}", cluster_id(&[to, from]));
        self.ask("follower:0", &head, &append.encode_to_vec()).await?;
        until(async || Ok(self.metric("etcd_server_proposals_applied_total").await?.unsigned_abs() >= self.index))
            .await?;
        // The values on one page are not of the same moment.
        self.metric("etcd_debugging_mvcc_current_revision").await
    }

    /// Waits until the database file has all entries.
    pub async fn flush(&mut self) -> io::Result<()> {
        // etcd stores its index only together with a change.
        let index = self.index + 1;
        self.apply(vec![NoDowngrade { id: 1, downgrade: () }.encode_to_vec().into()]).await?;
        let file = File::open(self.database())?;
        until(async || {
            UnixStream::connect(self.path("metrics:0")).await?;
            // A page may change while it is read.
            Ok(StoredCluster::read(&file, file.metadata()?.len()).is_ok_and(|stored| stored.index >= index))
        })
        .await
    }

    async fn metric(&self, name: &str) -> io::Result<i64> {
        let page = self.ask("metrics:0", "GET /metrics HTTP/1.0", &[]).await?;
        let value = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse::<f64>().ok());
        value.map(|value| value as i64).ok_or_else(|| io::Error::other(format!("etcd has no metric `{name}`")))
    }

    async fn ask(&self, socket: &str, head: &str, body: &[u8]) -> io::Result<String> {
        let (mut stream, mut answer) = (UnixStream::connect(self.path(socket)).await?, String::new());
        let exchange = async {
            stream.write_all(format!("{head}\r\nContent-Length: {}\r\n\r\n", body.len()).as_bytes()).await?;
            stream.write_all(body).await?;
            stream.read_to_string(&mut answer).await
        };
        tokio::time::timeout(LIMIT, exchange).await??;
        match answer.split(' ').nth(1) {
            Some("200" | "204") => Ok(answer),
            _ => Err(io::Error::other(format!("etcd answers `{}`", answer.lines().last().unwrap_or_default()))),
        }
    }
}

async fn until(holds: impl AsyncFn() -> io::Result<bool>) -> io::Result<()> {
    let begun = Instant::now();
    while !holds().await? {
        if begun.elapsed() > LIMIT {
            return Err(io::ErrorKind::TimedOut.into());
        }
        tokio::time::sleep((begun.elapsed() / 4).min(Duration::from_millis(50))).await;
    }
    Ok(())
}
