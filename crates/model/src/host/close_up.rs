//! The details about a host whose member does not work.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

/// A close-up of a host.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct CloseUp {
    /// The end of the unit's journal since the last boot, the oldest line first.
    pub journal: Vec<JournalLine>,
    /// For how many seconds the unit has been active, if it is.
    pub active_for: Option<f64>,
    /// For how many seconds the unit has been inactive, if it is and ever was active.
    pub inactive_for: Option<f64>,
    /// For how many seconds the main process has been running.
    pub process_age: Option<f64>,
    /// The processes that listen on the ports of interest, as far as the host can tell.
    pub holders: Vec<Holder>,
    /// The size of the file system with the data directory, in bytes.
    pub data_disk: Option<u64>,
    /// Whether the data directory is empty. `None` if it does not exist.
    pub data_empty: Option<bool>,
    /// Whether a defragmentation is under way, or has left its file.
    pub has_defragmentation_file: bool,
}

/// A line of the journal.
#[derive(Debug, Clone, PartialEq)]
pub struct JournalLine {
    /// Its age in seconds.
    pub age: f64,
    /// The message.
    pub message: String,
}

/// A process that listens on a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Holder {
    /// The address and the port.
    pub socket: SocketAddr,
    /// The process ID.
    pub pid: u32,
    /// The name of the process.
    pub name: String,
}

impl CloseUp {
    /// Parses the answer of a host. The host is not trusted: invalid parts are left out.
    #[must_use]
    pub fn of(answer: &[u8]) -> Self {
        let text = String::from_utf8_lossy(answer);
        let mut near = Self::default();
        let mut properties = BTreeMap::new();
        let (mut journal, mut up, mut clock) = (String::new(), 0.0, 0.0);
        for line in text.lines() {
            let (key, value) = line.split_once(' ').unwrap_or((line, ""));
            match key {
                "unit" => properties.extend(value.split_once('=')),
                "journal" => {
                    let bytes = data_encoding::BASE64.decode(value.as_bytes()).unwrap_or_default();
                    journal = String::from_utf8_lossy(&bytes).into_owned();
                }
                "data-empty" => near.data_empty = Some(value == "yes"),
                "defragmentation-file" => near.has_defragmentation_file = true,
                "size" => {
                    near.data_disk =
                        value.trim().parse::<u64>().ok().map(|size| size.saturating_mul(1024)).or(near.data_disk)
                }
                "holder" => near.holders.extend(holder(value)),
                "uptime" => up = value.parse().unwrap_or_default(),
                "clock" => clock = value.parse().unwrap_or_default(),
                _ => {}
            }
        }
        near.journal = journal.lines().filter_map(|line| entry(line, clock)).collect();
        near.holders.sort_by_key(|holder| (holder.socket.port(), holder.pid, holder.socket.ip()));
        near.holders.dedup();
        // Zero means never.
        let since = |name: &str| {
            let microseconds: u64 = properties.get(name)?.parse().ok().filter(|moment| *moment > 0)?;
            Some((up - microseconds as f64 / 1e6).max(0.0))
        };
        let state = properties.get("ActiveState").copied().unwrap_or_default();
        near.active_for = since("ActiveEnterTimestampMonotonic").filter(|_| state == "active");
        near.inactive_for =
            since("InactiveEnterTimestampMonotonic").filter(|_| state == "inactive" || state == "failed");
        near.process_age = since("ExecMainStartTimestampMonotonic");
        near
    }
}

/// Parses a socket of `/proc/net/tcp`, such as `0100007F:094B`. On amd64 and arm64, each four bytes of the address are reversed.
fn socket(text: &str) -> Option<SocketAddr> {
    let (address, port) = text.split_once(':')?;
    let mut bytes = data_encoding::HEXUPPER.decode(address.as_bytes()).ok()?;
    bytes.chunks_mut(4).for_each(<[u8]>::reverse);
    let address = match <[u8; 4]>::try_from(bytes.as_slice()) {
        Ok(octets) => IpAddr::from(octets),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
    };
    Some(SocketAddr::new(address.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}

fn holder(line: &str) -> Option<Holder> {
    let mut fields = line.splitn(3, ' ');
    let socket = socket(fields.next()?)?;
    let pid = fields.next()?.parse().ok()?;
    let name: String = fields.next()?.trim().chars().filter(|c| !c.is_control()).take(120).collect();
    Some(Holder { socket, pid, name })
}

/// Parses a line of `journalctl -o short-unix --no-hostname`: `1795660677.532431 etcd[260]: message`.
fn entry(line: &str, clock: f64) -> Option<JournalLine> {
    let (at, rest) = line.split_once(' ')?;
    let at: f64 = at.parse().ok()?;
    let (_, message) = rest.split_once(": ")?;
    Some(JournalLine { age: (clock - at).max(0.0), message: message.to_owned() })
}
