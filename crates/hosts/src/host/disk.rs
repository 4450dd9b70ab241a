//! Measures how long a disk takes to sync a small write, as etcd does all the time for its write-ahead log.

use super::connection::Connection;
use super::error::HostError;
use super::run::Script;
use super::scripts::MeasureDiskScript;
use std::time::Duration;

/// The maximum number of writes. A fast disk completes them before the time limit.
const WRITES: u32 = 1000;

/// Writes blocks of 8 KiB one after the other, each with `fdatasync`, for at most `limit`, and returns the duration of
/// each write in seconds. The file system is the one of the folder `data`, which does not have to exist yet.
///
/// Each write is a `dd` that reports its own time, which includes the sync but not the start of `dd`. The file grows
/// with each write, as in the `fio` command that etcd's documentation recommends, and is always deleted at the end,
/// even if the controller dies. It lies beside the data directory, unless that is a mount point. The writes run as the
/// folder's owner, who therefore gains nothing by exchanging files there.
///
/// # Errors
/// The file cannot be created, or the host cannot be reached.
pub async fn sync_times(connection: &Connection, data: &str, limit: Duration) -> Result<Vec<f64>, HostError> {
    let text = script(data, limit);
    Ok(read(&connection.run(Script::new("measure its disk", &text).extend_limit(limit)).await?))
}

fn script(data: &str, limit: Duration) -> String {
    MeasureDiskScript { data: &data, seconds_at_most: &limit.as_secs(), writes: &WRITES }.text()
}

/// Parses the output of `dd`: `8192 bytes (8.2 kB, 8.0 KiB) copied, 0.00473464 s, 1.7 MB/s`.
fn read(answer: &[u8]) -> Vec<f64> {
    let text = String::from_utf8_lossy(answer);
    let time = |line: &str| line.split_once("copied, ")?.1.split_whitespace().next()?.parse::<f64>().ok();
    text.lines().filter_map(time).filter(|time| time.is_finite() && *time >= 0.0).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_of_dd_are_parsed() {
        let output = "1+0 records in\n1+0 records out\n8192 bytes (8.2 kB, 8.0 KiB) copied, 0.00473464 s, 1.7 MB/s\n\
                    8192 bytes (8.2 kB, 8.0 KiB) copied, 9.1e-05 s, 90.1 MB/s\n8192 bytes (8.0KB) copied, 2.5 seconds, 1KB/s\n\
                    8192 bytes copied, NaN s\n8192 bytes copied, -1 s\ncopied, \n";
        assert_eq!(read(output.as_bytes()), [0.004_734_64, 9.1e-05, 2.5]);
        assert_eq!(read(b"\xff\x00"), Vec::<f64>::new());
    }

    #[test]
    fn the_script_leaves_no_files() {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("lib/etcd");
        std::fs::create_dir_all(data.parent().unwrap()).unwrap();
        let text = format!("set -eu\n{}", script(data.to_str().unwrap(), Duration::from_secs(1)));
        let output = std::process::Command::new("sh").args(["-c", &text]).env("LC_ALL", "C").output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let times = read(&output.stdout);
        assert!(!times.is_empty() && times.len() <= WRITES as usize, "{times:?}");
        let left: Vec<_> = std::fs::read_dir(folder.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        assert_eq!(left, ["lib"]);
        assert_eq!(std::fs::read_dir(folder.path().join("lib")).unwrap().count(), 0);
    }
}
