//! A close-up of a host whose member is not healthy: the journal, the state of the unit over time, and the processes
//! that use its ports.

use super::connection::Connection;
use super::error::HostError;
use super::run::Script;
use super::scripts::CloseUpScript;
use model::host::{CloseUp, HostLayout};

/// The maximum size of the journal that is read. Current problems are repeated, or were logged last.
const LINES: u32 = 400;
const BYTES: u32 = 256 << 10;

/// Takes a close-up of a host, in one round trip.
///
/// # Errors
/// The host cannot be reached, or its answer is invalid.
pub async fn close_up(connection: &Connection, layout: &HostLayout, ports: &[u16]) -> Result<CloseUp, HostError> {
    let answer = connection.run(Script::read_only("read the journal", &script(layout, ports))).await?;
    Ok(CloseUp::of(&answer))
}

fn script(layout: &HostLayout, ports: &[u16]) -> String {
    let ports: Vec<String> = ports.iter().map(|port| format!("{port:04X}")).collect();
    let script = CloseUpScript {
        unit: &layout.unit,
        data: &layout.paths.data,
        ports: &ports.join(" "),
        lines_at_most: &LINES,
        bytes_at_most: &BYTES,
    };
    script.text()
}

#[cfg(test)]
mod tests {
    use super::*;
    use common::testing::shells;
    use model::host::{Holder, JournalLine};
    use std::net::TcpListener;
    use std::os::fd::{AsFd as _, OwnedFd};
    use std::os::unix::process::CommandExt as _;
    use std::process::Command;

    #[test]
    fn names_of_processes_and_files_cannot_forge_lines() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let port = address.port();
        let inode = std::fs::read_link(format!("/proc/self/fd/{}", std::os::fd::AsRawFd::as_raw_fd(&listener)));
        let folder = tempfile::tempdir().unwrap();
        // The name of a listening program has two lines. This process has a file open whose name reads as if process 1
        // listened.
        let name = format!("nc\nholder 0100007F:{port:04X} 1 init");
        let socket: OwnedFd = listener.as_fd().try_clone_to_owned().unwrap();
        let mut other = Command::new("sleep").arg0(&name).arg("60").stdin(socket).spawn().unwrap();
        let forged = format!("{}/a\n/proc/1/fd:\nx 8 -> ", folder.path().display());
        std::fs::create_dir_all(&forged).unwrap();
        let _open = std::fs::File::create(format!("{forged}/{}", inode.unwrap().display())).unwrap();

        let paths = model::inventory::Paths {
            install: "/x".into(),
            config: "/x".into(),
            data: "/x".into(),
            bin: "/x".into(),
            wal: None,
            wal_name: "wal".to_owned(),
        };
        let layout = HostLayout {
            unit: "x.service".into(),
            paths,
            wal: "/x".into(),
            setting_files: Vec::new(),
            certificate_sources: Vec::new(),
            is_adopted: false,
            is_of_kubeadm: false,
            logs: Vec::new(),
        };
        for shell in shells(&common::testing::SHELLS) {
            let script = format!("set -eu\n{}", script(&layout, &[port]));
            let output = common::testing::command(shell).args(["-c", &script]).output().unwrap();
            // Other tests can have the same port on other loopback addresses.
            let holders = CloseUp::of(&output.stdout).holders;
            let mut found: Vec<u32> =
                holders.iter().filter(|holder| holder.socket == address).map(|holder| holder.pid).collect();
            found.sort_unstable();
            let mut expected = [std::process::id(), other.id()];
            expected.sort_unstable();
            assert_eq!(found, expected, "{shell}: {}", String::from_utf8_lossy(&output.stdout));
        }
        other.kill().unwrap();
        other.wait().unwrap();
    }

    #[test]
    fn an_answer_is_parsed() {
        let journal = "1000.5 systemd[1]: Starting etcd.service - etcd...\n\
             1001.25 etcd[26]: {\"level\":\"info\",\"msg\":\"a: b\"}\n  torn\n";
        let answer = format!(
            "unit ActiveState=inactive\nunit ActiveEnterTimestampMonotonic=1000000\n\
             unit InactiveEnterTimestampMonotonic=40000000\nunit ExecMainStartTimestampMonotonic=0\njournal {}\n\
             data-empty no\nsize     1K-blocks\nsize   2048\nholder 0100007F:094C 77 nc\nholder 0100007F:094C 77 nc\n\
             holder B80D0120000000000000000001000000:094C 78 nc\nholder 0000000000000000FFFF00000100000A:094C 79 nc\n\
             holder zz 1 x\nholder 00:094C 1 x\nuptime 100.00\n\
             clock 1010.5\nnonsense\n",
            data_encoding::BASE64.encode(journal.as_bytes())
        );
        let expected = CloseUp {
            journal: vec![
                JournalLine { age: 10.0, message: "Starting etcd.service - etcd...".into() },
                JournalLine { age: 9.25, message: "{\"level\":\"info\",\"msg\":\"a: b\"}".into() },
            ],
            active_for: None,
            inactive_for: Some(60.0),
            process_age: None,
            holders: [("127.0.0.1:2380", 77), ("[2001:db8::1]:2380", 78), ("10.0.0.1:2380", 79)]
                .map(|(socket, pid)| Holder { socket: socket.parse().unwrap(), pid, name: "nc".into() })
                .into(),
            data_disk: Some(2 << 20),
            data_empty: Some(false),
            has_defragmentation_file: false,
        };
        assert_eq!(CloseUp::of(answer.as_bytes()), expected);
        assert_eq!(CloseUp::of(b"\xff\0journal !!!"), CloseUp::default());
    }
}
