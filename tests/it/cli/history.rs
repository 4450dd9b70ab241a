//! `history` with hosts that cannot be reached.

use super::{Desk, said};

#[test]
fn names_unreachable_hosts() {
    let desk = Desk::with_inventory();
    let errors: String = (1..=3)
        .map(|n| format!("node0{n} could not be asked: host `node0{n}`: `127.0.0.1:{n}` refused the connection\n"))
        .collect();
    let unknown = "the history is not known: no host could be asked\n";
    assert_eq!(desk.run("history -i prod.yaml"), said(1, unknown, &errors));
    assert_eq!(desk.run("-o json history -i prod.yaml"), said(1, "", &errors));
}

#[test]
fn prints_the_folder_of_the_run_logs() {
    let desk = Desk::with_inventory();
    desk.run("plan -i prod.yaml");
    let folder = desk.logs()[0].parent().unwrap().display().to_string();
    let ended = desk.run("history -i prod.yaml");
    let last = format!("logs of the runs from this machine: {folder}");
    assert_eq!(ended.stderr.lines().last(), Some(last.as_str()));
}
