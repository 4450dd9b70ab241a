//! Deploys to hosts that confirm every step, but do nothing.

use std::sync::atomic::Ordering;

use release::Arch;

use super::controller::Controller;
use super::host::{Action, Attack, FRESH, HostileHost, Request};
use crate::servers::archives::{Archive, sha256};

/// An inventory with two hosts and a local release archive.
async fn controller(attacks: [Attack; 2]) -> (Controller, [HostileHost; 2]) {
    let [first, second] = attacks;
    let hosts = [HostileHost::start(first).await, HostileHost::start(second).await];
    let known: String = hosts.iter().map(HostileHost::known).collect();
    let controller = Controller::new(&[hosts[0].address, hosts[1].address], &known, "false");
    let archive = Archive::release("3.5.16", Arch::Amd64).pack();
    let inventory = std::fs::read_to_string(controller.path("prod.yaml")).unwrap();
    let release = format!(
        "etcd: {{ version: 3.5.16 }}\nrelease: {{ url: \"file://{}\", sha256: {{ amd64: {} }} }}\nhosts:\n",
        controller.path("etcd.tar.gz").display(),
        sha256(&archive)
    );
    std::fs::write(controller.path("etcd.tar.gz"), archive).unwrap();
    controller.write("prod.yaml", &inventory.replace("hosts:\n", &release));
    (controller, hosts)
}

/// The facts of a host with its own machine ID and a correct clock.
fn facts(number: u8) -> String {
    let machine = FRESH.lines().map(|line| match line.split_once(' ') {
        Some((id @ ("machine-id" | "boot-id"), _)) => format!("{id} {number:032x}\n"),
        _ => format!("{line}\n"),
    });
    let clock = time::OffsetDateTime::now_utc().unix_timestamp();
    format!("{}clock {clock}\n", machine.collect::<String>())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deploy_sends_each_host_only_its_own_keys() {
    let yes = |number: u8| {
        Attack::answer(move |asked: &Request| {
            let body: &[u8] = match &asked.script {
                script if script.contains("echo taken") => b"taken\n",
                script if script.contains("/dev/tcp") => b"",
                _ => b"\n",
            };
            asked.good(&facts(number), body)
        })
    };
    let (controller, hosts) = controller([yes(1), yes(2)]).await;
    let ended = controller.run("deploy -i prod.yaml").await;
    let row = format!("deploy: {}", ended.said());
    assert_eq!(ended.violations(&row), [""; 0]);
    // The hosts confirmed every step, but their facts still show no change.
    assert_ne!(ended.status, Some(0), "{row}");
    for (host, own, other) in [(&hosts[0], "node01", "node02"), (&hosts[1], "node02", "node01")] {
        let meant: Vec<String> = ["server", "peer"].map(|role| format!("{own}-{role}-key.pem")).to_vec();
        let meant: Vec<&str> = meant.iter().map(String::as_str).collect();
        assert_eq!(controller.leaked(&host.received, &meant), [""; 0], "{own}, {other}");
        assert!(host.received.commands.load(Ordering::SeqCst) > 1, "{row}");
    }
    // The search works, because it finds the keys that each host may have.
    let found = |host: &HostileHost| !controller.leaked(&host.received, &[]).is_empty();
    assert!(hosts.iter().all(found), "{row}");
}

/// One host answers an upload with endless output, the other one ends the command early.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn endless_output_during_a_deploy_is_limited() {
    let flood = Attack::answer(|asked: &Request| {
        if asked.is_observation() {
            asked.answer(facts(1).as_bytes(), 0)
        } else {
            vec![Action::Flood(vec![b'x'; 32 << 10], 0)]
        }
    });
    let gone = Attack::answer(|asked: &Request| {
        if asked.is_observation() { asked.answer(facts(2).as_bytes(), 0) } else { vec![Action::Exit(0)] }
    });
    let (controller, hosts) = controller([flood, gone]).await;
    let ended = controller.run("deploy -i prod.yaml").await;
    let row = format!("deploy: {}", ended.said());
    assert_eq!(ended.violations(&row), [""; 0]);
    assert_eq!(ended.status, Some(1), "{row}");
    for host in &hosts {
        assert_eq!(controller.leaked(&host.received, &[]), [""; 0], "{row}");
        assert!(host.received.sent.load(Ordering::Relaxed) < 64 << 20, "{row}");
    }
}
