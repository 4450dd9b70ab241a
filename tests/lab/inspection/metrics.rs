//! Metrics on a separate port, and the output of `-vv`.

use crate::site::{Site, files_below};
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Command, Stdio};

const REQUEST: &[u8] = b"GET /metrics HTTP/1.0\r\n\r\n";

/// The response of the host's port 2381 over TLS, with the admin's certificate or without one.
fn over_tls(site: &Site, host: usize, with_certificate: bool) -> String {
    let pki = site.path("lab.pki");
    let mut command = Command::new("timeout");
    command.args(["10", "openssl", "s_client", "-quiet", "-verify_return_error", "-connect"]);
    command.arg(format!("{}:2381", site.lab.address(host))).arg("-CAfile").arg(pki.join("ca.pem"));
    if with_certificate {
        command.arg("-cert").arg(pki.join("admin.pem")).arg("-key").arg(pki.join("admin-key.pem"));
    }
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    // The server may close the connection before it reads the request.
    let _ = child.stdin.as_mut().unwrap().write_all(REQUEST);
    let output = child.wait_with_output().unwrap();
    String::from_utf8_lossy(&output.stdout).into_owned()
}

const LEADER: &str = "\netcd_server_has_leader 1\n";

pub fn metrics_are_served_only_if_configured() {
    let site = Site::up(3);
    let mut inventory = site.inventory(1..=3);
    let ran = site.run("deploy -v").exits(0).says(&[
        "node01 connect: ",
        "key exchange ",
        "node02 observe the host: ",
        &format!("node03 unpack etcd {}: ", site.version),
        "node01 connect to its member: ",
        "node02 linearizable read: ",
    ]);
    for file in files_below(&site.path("lab.pki"))
        .iter()
        .filter(|file| file.ends_with("key.pem") || file.to_string_lossy().contains("-key"))
    {
        let key = fs::read_to_string(file).unwrap();
        for line in key.lines().filter(|line| !line.starts_with('-')) {
            assert!(
                !ran.stderr.contains(line) && !ran.stdout.contains(line),
                "{}: the key is in the output",
                file.display()
            );
        }
    }
    // The output contains no script either. All scripts start like this.
    assert!(!ran.stderr.contains("set -eu"), "{}", ran.stderr);
    let refused = |host| TcpStream::connect((site.lab.address(host), 2381)).is_err();
    assert!((1..=3).all(refused), "metrics are served by default");

    inventory.etcd = "metrics: {}".to_owned();
    site.write(&inventory);
    site.run("deploy").exits(0).is_healthy(3);
    for host in 1..=3 {
        assert!(over_tls(&site, host, true).contains(LEADER), "node0{host}");
        assert!(!over_tls(&site, host, false).contains("etcd_"), "node0{host}: anybody may read");
    }
    let target = format!("      - targets: [\"{}:2381\"]\n", site.lab.address(2));
    site.run("connect prometheus --all-keys").exits(0).says(&[&target, "    scheme: https\n"]);

    inventory.etcd = "metrics: { scheme: http }".to_owned();
    site.write(&inventory);
    let warning = "every client that reaches port 2381 of a host can read the member's metrics";
    site.run("deploy").exits(4).says(&[":2381; recorded: prometheus"]);
    let ran = site.run("deploy --quiet --cut-off-clients").exits(0).says(&[warning]);
    ran.is_healthy(3).never_says(&["node01 ", "Check"]);
    for host in 1..=3 {
        let mut stream = TcpStream::connect((site.lab.address(host), 2381)).unwrap();
        stream.write_all(REQUEST).unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        assert!(answer.contains(LEADER), "node0{host}: {answer}");
    }
    site.run("connect prometheus").exits(0).says(&["    scheme: http\n"]).never_says(&["tls_config"]);
    site.run("health -vv").exits(0).says(&["node03 status: ", "cluster is healthy"]);
    site.run("deploy").exits(0).says(&["lab is up to date"]);
}
