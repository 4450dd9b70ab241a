//! The steps that look at the cluster, and run the user's own commands.

use super::Life;
use crate::site::{Running, local_etcdctl, shell};
use crate::waiting::eventually;
use std::process::Stdio;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(60);

fn start(life: &Life, words: &str) -> Running {
    life.note(words);
    Running::of(
        words.to_owned(),
        life.site.command(words).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap(),
    )
}

pub fn diagnose(life: &Life) {
    life.run("status").says(&["3 of 3 voters"]).never_says(&["unknown", "no SSH"]);
    life.run("health").says(&["cluster is healthy"]);
    crate::slowness::assert_complete_report(&life.site);
    life.host(3, "systemctl stop etcd");
    let explained = life.attempt("explain");
    life.host(3, "systemctl start etcd");
    explained.exits(3).says(&["node03", "stopped"]);
}

pub fn tools(life: &Life) {
    // A terminal would take some of these bytes for keys, and add others.
    let bytes: Vec<u8> = (0..=255).cycle().take(200_000).collect();
    std::fs::write(life.site.path("bytes"), &bytes).unwrap();
    life.run("etcdctl put bytes <bytes");
    assert_eq!(
        life.etcdctl("get bytes --print-value-only | head -c -1 | cksum"),
        shell(&life.site.path(""), "cksum <bytes").trim()
    );
    life.run("etcdctl get bytes --print-value-only >back");
    assert!(std::fs::read(life.site.path("back")).unwrap() == [&bytes[..], b"\n"].concat());
    life.attempt("etcdctl lease revoke 1").exits(1).says(&["lease not found"]);
    assert_eq!(
        life.attempt("exec node02 -- sh -c 'id -u; uname -n; [ -t 1 ] || exit 7'").exits(7).stdout,
        "0\nnode02\n"
    );
    life.run("logs node03 --since 1h").says(&["ready to serve client requests"]);
}

/// More connections than sshd has sessions.
pub fn tunnel(life: &Life) {
    let port = 22_000 + 10 * u16::from(life.site.lab.id());
    let _tunnel = start(life, &format!("connect tunnel --port {port}"));
    let connect = || std::net::TcpStream::connect(("127.0.0.1", port));
    eventually("the tunnel listens", LIMIT, || connect().is_ok());
    let _idle: Vec<_> = (0..5).map(|_| connect().unwrap()).collect();
    let flags = format!(
        "--endpoints https://127.0.0.1:{port} --cacert ca.pem --cert admin.pem --key admin-key.pem --dial-timeout 30s --command-timeout 30s"
    );
    shell(&life.site.path("lab.pki"), &format!("{} {flags} put through tunnel", local_etcdctl(&life.site).display()));
    assert_eq!(life.value("through"), "tunnel");
}

/// Each of these is silent for longer than `ChannelTimeout`.
pub fn long_runs(life: &Life) {
    let task = "{ command: { argv: [sh, -c, 'touch /run/begun; sleep 20; touch /run/ended'] } }";
    life.site.write_file(
        "books/slow.yaml",
        &format!("name: slow\nplays: [{{ name: Wait, hosts: [node01], tasks: [{task}] }}]\n"),
    );
    let begin = || {
        let run = start(life, "playbook run books/slow.yaml");
        eventually("the task begins", LIMIT, || life.site.lab.exec("node01", "rm /run/begun").status.success());
        run
    };
    let (mut watch, exec) = (start(life, "etcdctl watch late"), start(life, "exec node02 -- sleep 20"));
    let run = begin();
    life.attempt("lock status").exits(5).says(&["deployer@"]);
    run.wait().exits(0);
    life.host(1, "rm /run/ended");
    exec.wait().exits(0);
    life.etcdctl("put late event");
    watch.skip_lines_of_stdout(3);
    watch.kill();
    eventually("the watch ends on the host", LIMIT, || life.host(1, "pgrep -f 'watch lat[e]' || :").is_empty());

    let _run = begin();
    life.run("lock release --yes").says(&["taken away"]);
    life.host(2, "flock -w 10 /run/etcd-ha/lock true");
}
