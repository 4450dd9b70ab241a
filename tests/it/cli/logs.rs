//! `logs` and `exec` with hosts that cannot be reached.

use super::{Desk, json, said};
use std::path::PathBuf;

#[test]
fn invalid_arguments() {
    let desk = Desk::with_inventory();
    let forms = "expected an age such as `30m`, `1h` or `2d`, or a time such as `2026-11-26T10:14:30Z`";
    let end = "\n\nFor more information, try '--help'.\n";
    for (line, want) in [
        (
            "logs -i prod.yaml --since yesterday",
            format!("error: invalid value 'yesterday' for '--since <TIME>': {forms}{end}"),
        ),
        (
            "logs -i prod.yaml --level loud",
            format!(
                "error: invalid value 'loud' for '--level <LEVEL>'\n  [possible values: debug, info, warn, error, panic, fatal]{end}"
            ),
        ),
        (
            "logs -i prod.yaml -f --until 1h",
            "error: the argument '--follow' cannot be used with '--until <TIME>'\n\n\
             Usage: etcd-ha logs --inventory <FILE> --follow [HOST]...\n\nFor more information, try '--help'.\n"
                .to_owned(),
        ),
        (
            "logs -i prod.yaml node1",
            "error: there is no host `node1` in the inventory\n\nhint: did you mean `node01`?\n".to_owned(),
        ),
        (
            "exec -i prod.yaml node1 -- true",
            "error: there is no host `node1` in the inventory\n\nhint: did you mean `node01`?\n".to_owned(),
        ),
        (
            "exec -i prod.yaml node01",
            "error: the following required arguments were not provided:\n  <COMMAND>...\n\n\
             Usage: etcd-ha exec --inventory <FILE> <HOST>... -- <COMMAND>...\n\nFor more information, try '--help'.\n"
                .to_owned(),
        ),
    ] {
        assert_eq!(desk.run(line), said(2, "", &want), "{line}");
    }
}

#[test]
fn hosts_that_cannot_be_reached_are_named() {
    let desk = Desk::with_inventory();
    let refused = |n: u32| format!("error: host `node0{n}`: `127.0.0.1:{n}` refused the connection\n");
    let hint = |n: u32| format!("hint: check that sshd runs there and listens on port {n}\n");
    let all = format!("{}\n{}", [1, 2, 3].map(refused).concat(), [1, 2, 3].map(hint).concat());
    for line in ["logs -i prod.yaml", "logs -i prod.yaml -f", "-o json logs -i prod.yaml --since 1h"] {
        assert_eq!(desk.run(line), said(1, "", &all), "{line}");
    }
    let ended = desk.run("exec -i prod.yaml -- true");
    assert_eq!((ended.status, ended.stdout.as_str()), (255, ""));
    for n in 1..=3 {
        assert!(ended.stderr.contains(&(refused(n) + &hint(n))), "{}", ended.stderr);
    }
    assert!(ended.stderr.ends_with("failed on 3 of 3 hosts: node01 (255), node02 (255), node03 (255)\n"));
    assert_eq!(desk.run("exec -i prod.yaml node02 -- true"), said(255, "", &(refused(2) + &hint(2))));
    let ended = desk.run("-o json exec -i prod.yaml node02 -- true");
    assert_eq!(ended.status, 255);
    let mut lines = json(&ended.stdout);
    assert!(lines[0]["seconds"].take().is_number(), "{}", ended.stdout);
    assert_eq!(
        lines,
        [serde_json::json!({
            "v": 1, "host": "node02", "status": null, "error": "host `node02`: `127.0.0.1:2` refused the connection",
            "stdout": "", "stderr": "", "left_out": 0, "seconds": null,
        })]
    );
    // These commands write no run log.
    assert_eq!(desk.logs(), Vec::<PathBuf>::new());
}
