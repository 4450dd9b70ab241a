//! `etcd-ha connect tunnel` with an SSH server in this process.

#![allow(clippy::unwrap_used, clippy::panic)]

use crate::program::isolated;
use crate::servers::sshd::{Behaviour, Server, new_key};
use russh::keys::ssh_key::LineEnding;
use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::timeout;

/// A server in place of a member. It returns all data when the client has finished.
async fn member() -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let mut heard = Vec::new();
                stream.read_to_end(&mut heard).await.unwrap();
                stream.write_all(&heard).await.unwrap();
            });
        }
    });
    port
}

async fn echo(port: u16, data: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    let (mut read, mut write) = stream.split();
    let mut heard = Vec::new();
    let (sent, _) = tokio::join!(
        async {
            let sent = write.write_all(data).await;
            let _ = write.shutdown().await;
            sent
        },
        timeout(Duration::from_secs(20), read.read_to_end(&mut heard))
    );
    // A rejected client may be unable to send.
    let _ = sent;
    heard
}

async fn end(child: Child) -> (Option<i32>, String) {
    Command::new("sh").args(["-c", &format!("kill -INT {}", child.id().unwrap())]).status().await.unwrap();
    let output = timeout(Duration::from_secs(20), child.wait_with_output()).await.unwrap().unwrap();
    (output.status.code(), String::from_utf8(output.stderr).unwrap())
}

#[tokio::test]
async fn proxy_forwards_ports_until_it_ends() {
    let member = member().await;
    let neighbours = [("192.0.2.1".to_owned(), member)].into();
    let server = Server::start(Behaviour { neighbours, ..Behaviour::default() }).await;
    let closed = Server::start(Behaviour { no_tunnels: true, ..Behaviour::default() }).await;
    let folder = tempfile::tempdir().unwrap();
    let identity = folder.path().join("id");
    fs::write(&identity, new_key().to_openssh(LineEnding::LF).unwrap().as_bytes()).unwrap();
    fs::set_permissions(&identity, fs::Permissions::from_mode(0o600)).unwrap();
    let known = server.known_hosts_line() + &closed.known_hosts_line();
    fs::write(folder.path().join("known_hosts"), known).unwrap();
    let inventory = format!(
        "cluster: prod\nssh: {{ identity: ./id, known_hosts: ./known_hosts, user: ops, config: none }}\nhosts:
  - {{ name: node01, address: 192.0.2.1, ssh: {{ address: 127.0.0.1, port: {} }} }}
  - {{ name: node02, address: 192.0.2.2, ssh: {{ address: 127.0.0.1, port: {} }} }}
  - {{ name: node03, address: 192.0.2.3, ssh: {{ address: 127.0.0.1, port: 3 }} }}\n",
        server.address.port(),
        closed.address.port(),
    );
    fs::write(folder.path().join("prod.yaml"), inventory).unwrap();
    let mut child = isolated(env!("CARGO_BIN_EXE_etcd-ha"), folder.path())
        .args(["connect", "tunnel", "-i", "prod.yaml", "--port", "0", "-o", "json"])
        .current_dir(folder.path())
        .spawn()
        .unwrap();
    let mut lines: Lines<BufReader<ChildStdout>> = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut ports = Vec::new();
    for (name, remote) in [
        ("node01", "https://192.0.2.1:2379"),
        ("node02", "https://192.0.2.2:2379"),
        ("node03", "https://192.0.2.3:2379"),
    ] {
        let said = timeout(Duration::from_secs(20), lines.next_line()).await.unwrap().unwrap().unwrap();
        let said: Value = serde_json::from_str(&said).unwrap();
        let port = said["local"].as_str().unwrap().strip_prefix("https://127.0.0.1:").unwrap();
        ports.push(port.parse::<u16>().unwrap());
        assert_eq!((&said["member"], &said["remote"]), (&Value::from(name), &Value::from(remote)), "{said}");
    }
    // Send more data than the buffers hold, in both directions, over several connections at once.
    let data: Vec<u8> = (0..3_000_000u32).map(|n| (n % 251) as u8).collect();
    let all = tokio::join!(echo(ports[0], &data), echo(ports[0], b"short"), echo(ports[0], b""));
    assert!(all.0 == data, "{} bytes came back", all.0.len());
    assert_eq!((&all.1[..], &all.2[..]), (&b"short"[..], &b""[..]));
    assert_eq!(server.seen.connections.load(Ordering::SeqCst), 1);
    // An unreachable member is tried again for every connection, and the others keep working.
    for port in [ports[1], ports[2], ports[1]] {
        assert_eq!(echo(port, b"x").await, b"");
    }
    assert_eq!(echo(ports[0], b"still").await, b"still");

    let (code, said) = end(child).await;
    assert_eq!(code, Some(0), "{said}");
    for (name, problem) in [("node02", "opens no tunnel to"), ("node03", "refused the connection")] {
        let told = said.lines().filter(|line| line.contains(&format!("member {name} cannot be reached")));
        assert!(told.clone().all(|line| line.contains(problem)) && told.count() == 1, "{name}: {said}");
    }
    assert!(TcpStream::connect(("127.0.0.1", ports[0])).await.is_err(), "the port is still open");
}
