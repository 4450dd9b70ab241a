//! `ctl` and `proxy`: etcdctl on a member, and on the controller.

use crate::site::{Ran, Site, local_etcdctl};
use crate::waiting::{eventually, nothing_left};
use common::testing::in_time;
use serde_json::Value;
use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, Command, Output, Stdio};
use std::thread;
use std::time::{Duration, Instant};

/// Runs `etcd-ha etcdctl` with this input.
fn ctl(site: &Site, flags: &str, words: &str, input: &[u8]) -> Output {
    let mut command = site.command(&format!("etcdctl -i lab.yaml {flags} {words}"));
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let (mut stdin, input) = (child.stdin.take().unwrap(), input.to_vec());
    // A program may end before it has read all its input.
    let feeding = thread::spawn(move || drop(stdin.write_all(&input)));
    let output = child.wait_with_output().unwrap();
    feeding.join().unwrap();
    output
}

/// The same without input.
fn ctl_text(site: &Site, words: &str) -> Ran {
    let begun = Instant::now();
    let output = site.command(&format!("etcdctl -i lab.yaml {words}")).output().unwrap();
    Ran::new(&format!("etcdctl {words}"), &output, begun.elapsed())
}

/// Processes and files that `ctl` left on a host.
fn leftovers(site: &Site, node: &str) -> String {
    site.lab.read(
        node,
        "for p in /proc/[0-9]*; do n=; read -r n <$p/comm || :; case $n in etcdctl|head|cat) echo $n;; esac; done 2>/dev/null; \
         ls -A /dev/shm; ls -d /run/etcd-ha.* 2>/dev/null || :",
    )
}

/// Starts a watch on node01, and waits until it runs.
fn watch(site: &Site) -> Child {
    let mut command = site.command("etcdctl -i lab.yaml watch watched --prefix");
    let child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    eventually("a watch", Duration::from_secs(10), || leftovers(site, "node01").contains("etcdctl"));
    child
}

fn signal(child: &Child, name: &str) {
    assert!(Command::new("kill").args([format!("-{name}"), child.id().to_string()]).status().unwrap().success());
}

pub fn ctl_runs_etcdctl_and_proxy_forwards_ports_to_members() {
    let site = Site::deployed();
    data_and_exit_codes_are_passed_through(&site);
    a_watch_leaves_nothing_behind(&site);
    the_administrator_is_root(&site);
    another_host_is_used_if_one_fails(&site);
    proxy_forwards_ports_to_members(&site);
}

fn data_and_exit_codes_are_passed_through(site: &Site) {
    let data: Vec<u8> = (0..400_000u32).map(|n| (n.wrapping_mul(2_654_435_761) >> 24) as u8).collect();
    let put = ctl(site, "", "put data", &data);
    assert_eq!((put.status.code(), &put.stdout[..]), (Some(0), &b"OK\n"[..]), "{put:?}");
    let got = ctl(site, "", "get data --print-value-only", b"");
    assert!(got.stdout == [&data[..], b"\n"].concat(), "{} bytes came back", got.stdout.len());
    // Unread input does not block the command.
    assert_eq!(ctl(site, "", "get nothing", &vec![7; 8 << 20]).status.code(), Some(0));

    ctl_text(site, "endpoint health").exits(0).says(&[
        &format!("https://{}:2379 is healthy", site.lab.address(1)),
        &format!("https://{}:2379 is healthy", site.lab.address(3)),
    ]);
    // A flag overrides the default endpoints.
    let one = "endpoint health --endpoints https://127.0.0.1:2379";
    ctl_text(site, one).exits(0).says(&["https://127.0.0.1:2379 is healthy"]).never_says(&[&site.lab.address(2)]);
    let etcdctl = |words: &str| {
        let ca = "--cacert /etc/etcd/active/ssl/ca.pem --cert /etc/etcd/active/ssl/server.pem --key /etc/etcd/active/ssl/server-key.pem";
        site.lab.exec("node01", &format!("etcdctl --endpoints https://127.0.0.1:2379 {ca} {words} </dev/null"))
    };
    for words in ["get", "put", "nosuch", "lease timetolive zz"] {
        let own = etcdctl(words);
        assert_ne!(own.status.code(), Some(0), "{words}");
        let ours = ctl(site, "", words, b"");
        assert_eq!((ours.status.code(), ours.stdout), (own.status.code(), own.stdout), "{words}");
        assert_eq!(String::from_utf8_lossy(&ours.stderr), String::from_utf8_lossy(&own.stderr), "{words}");
    }
    let help = ctl_text(site, "").exits(0).says(&["A simple command line client for etcd3."]);
    assert_eq!(help.stdout, String::from_utf8_lossy(&etcdctl("").stdout));
    // A snapshot is requested from one member only.
    ctl_text(site, "snapshot save /root/by-ctl.db").exits(0).says(&["Snapshot saved at /root/by-ctl.db"]);
    site.lab.read("node01", "test -s /root/by-ctl.db && rm /root/by-ctl.db && test -L /dev/stdout");
}

fn a_watch_leaves_nothing_behind(site: &Site) {
    let mut child = watch(site);
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    ctl_text(site, "put watched1 seen").exits(0);
    let seen: Vec<String> = lines.by_ref().take(3).map(Result::unwrap).collect();
    assert_eq!(seen, ["PUT", "watched1", "seen"]);
    // The key is only in deleted files, not in arguments or environments.
    let found = site.lab.read(
        "node01",
        "key='PRIVATE'' KEY'; cd /; grep -rl \"$key\" /dev/shm /run /tmp /root /var/tmp 2>/dev/null || :; \
         for p in /proc/[0-9]*; do n=; read -r n <$p/comm || :; [ \"$n\" = etcdctl ] || continue; \
         grep -al \"$key\" $p/environ $p/cmdline || :; ls -l $p/fd | grep -o '/dev/shm/.*'; \
         tr '\\0' '\\n' <$p/environ | grep ETCDCTL_KEY; tr '\\0' ' ' <$p/cmdline; done",
    );
    let lines: Vec<&str> = found.lines().collect();
    assert_eq!(lines.len(), 5, "{found}");
    assert!(lines[..3].iter().all(|line| line.ends_with(" (deleted)")), "{found}");
    assert_eq!(lines[3], "ETCDCTL_KEY=/proc/self/fd/5");
    assert!(lines[4].ends_with("/etcdctl watch watched --prefix "), "{found}");

    signal(&child, "INT");
    assert_eq!(child.wait().unwrap().code(), Some(130));
    let gone = || nothing_left("processes and files", Duration::from_secs(5), || leftovers(site, "node01"));
    gone();
    let mut child = watch(site);
    signal(&child, "KILL");
    child.wait().unwrap();
    gone();
    // The output's reader closes its end.
    let mut child = watch(site);
    drop(child.stdout.take());
    ctl_text(site, "put watched2 unseen").exits(0);
    assert_eq!(child.wait().unwrap().code(), Some(0));
    gone();
}

fn the_administrator_is_root(site: &Site) {
    let no_password = "user add root --no-password";
    for words in [no_password, "user grant-role root root", "auth enable"] {
        ctl_text(site, words).exits(0);
    }
    // A client without a name could be this user.
    for words in ["user add node01 --no-password", "user grant-role node01 root"] {
        ctl_text(site, words).exits(2).says(&["`node01` is the name of a host"]);
    }
    ctl_text(site, "put with auth").exits(0).says(&["OK"]);
    ctl_text(site, "user list").exits(0).says(&["root"]);
    ctl_text(site, "endpoint health").exits(0);
    ctl_text(site, "auth disable").exits(0);
}

fn another_host_is_used_if_one_fails(site: &Site) {
    site.lab.read("node01", "systemctl stop etcd");
    let ran = ctl(site, "--on node01", "endpoint health --endpoints https://127.0.0.1:2379", b"");
    assert_eq!(ran.status.code(), Some(1), "its own member is down: {ran:?}");
    let mut child = {
        let mut command = site.command("etcdctl -i lab.yaml watch elsewhere");
        command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
    };
    eventually("a watch on the next host", Duration::from_secs(10), || leftovers(site, "node02").contains("etcdctl"));
    signal(&child, "INT");
    child.wait().unwrap();
    site.lab.read("node01", "systemctl start etcd");
    // An unreachable host costs only the connection timeout.
    site.lab.run(&["cut", "node01"]);
    let ran = ctl_text(site, "get data --keys-only").exits(0).says(&["data"]);
    in_time(ran.took, 6);
    site.lab.run(&["heal", "node01"]);
    site.lab.read("node03", "mv /etc/etcd/active/bin /root/");
    let ran = ctl(site, "--on node03", "get data", b"");
    let said = String::from_utf8_lossy(&ran.stderr).into_owned();
    assert_eq!(ran.status.code(), Some(1), "{said}");
    assert!(said.contains("host `node03`: no release of etcd is active there") && said.contains("`etcd-ha explain`"));
    site.lab.read("node03", "mv /root/bin /etc/etcd/active/");
}

fn proxy_forwards_ports_to_members(site: &Site) {
    let etcdctl = local_etcdctl(site);
    let mut command = site.command("connect tunnel -i lab.yaml --port 0 -o json");
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines().take(3);
    let urls: Vec<String> = lines
        .map(|line| serde_json::from_str::<Value>(&line.unwrap()).unwrap()["local"].as_str().unwrap().to_owned())
        .collect();
    let run = |words: &str| {
        let mut command = Command::new(&etcdctl);
        command.args(words.split(' ')).env("ETCDCTL_ENDPOINTS", urls.join(","));
        for (variable, file) in [("CACERT", "ca.pem"), ("CERT", "admin.pem"), ("KEY", "admin-key.pem")] {
            command.env(format!("ETCDCTL_{variable}"), site.path("lab.pki").join(file));
        }
        let begun = Instant::now();
        Ran::new(words, &command.output().unwrap(), begun.elapsed())
    };
    let healthy: Vec<String> = urls.iter().map(|url| format!("{url} is healthy")).collect();
    run("endpoint health").exits(0).says(&healthy.iter().map(String::as_str).collect::<Vec<_>>());
    run("get data --keys-only").exits(0).says(&["data"]);
    // The connection to a host breaks and is restored.
    site.lab.read(
        "node02",
        "for p in /proc/[0-9]*; do tr '\\0' ' ' <$p/cmdline | grep -q '^sshd: root' && kill ${p#/proc/}; done; true",
    );
    run("endpoint health").exits(0);
    // With one member down, etcdctl uses the others.
    site.lab.read("node01", "systemctl stop etcd");
    run("put through proxy").exits(0);
    site.lab.read("node01", "systemctl start etcd");
    signal(&child, "INT");
    let ended = child.wait_with_output().unwrap();
    assert_eq!(ended.status.code(), Some(0), "{ended:?}");
}
