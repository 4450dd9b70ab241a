//! The writes that clients make between the last snapshot of a restore and the stop.

use crate::members::Members;
use crate::restore::{RESTORE, kill_after};
use crate::site::{Ran, Site, shell};
use crate::snapshots::snapshots;
use crate::terminal::Terminal;
use crate::waiting::eventually;
use std::time::Duration;

const ONLY_COPY: &str = "the only copy of those writes";

fn run_printed_put_back(site: &Site, restored: &Ran) {
    let line = restored.line_with("backup put-back");
    site.run_printed_line(line.split('`').find_map(|part| part.strip_prefix("etcd-ha ")).unwrap()).exits(0);
}

/// Returns what `--discard-old` shows before its question, on one line.
fn decline_discarding(site: &Site) -> String {
    let terminal = Terminal::open(site, "etcd-ha restore --discard-old -i lab.yaml");
    let (_, screen) = terminal.answer(&[("to continue: ", "\n")]);
    screen.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// `LAB_DATABASE_MIB` fills the database first.
pub fn the_printed_put_back_has_every_acknowledged_write() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    let megabytes: usize = std::env::var("LAB_DATABASE_MIB").map_or(0, |text| text.parse().unwrap());
    let fill = format!("head -c 1048576 /dev/zero | tr '\\0' x | {} put large/$n", members.etcdctl_line(1));
    site.lab.read("node01", &format!("for n in $(seq {megabytes}); do {fill}; done"));
    site.run("backup").exits(0);
    let again = format!("{RESTORE} --again");

    let writer = members.writer("during");
    eventually("the client writes", Duration::from_secs(30), || !members.etcdctl(1, "get during/3").is_empty());
    let restored = site.run(RESTORE).exits(0).never_says(&["may lack the last writes"]);
    run_printed_put_back(&site, &restored);
    writer.stop();
    assert_eq!(snapshots(&site).len(), 1);
    assert!(!decline_discarding(&site).contains(ONLY_COPY));
    if megabytes > 0 {
        return;
    }

    // Another machine finishes the restore, and has no snapshot to begin with.
    let writer = members.writer("continued");
    kill_after(&site, &again, "swap_data: changed");
    shell(&site.path(""), "rm -r state");
    run_printed_put_back(&site, &site.run("restore --continue --yes-restore lab").exits(0));
    writer.stop();
    let question = decline_discarding(&site);
    assert_eq!(question.matches("/old").count(), 1, "{question}");
    site.run("restore --discard-old --yes-restore lab").exits(0);

    members.etcdctl(1, "put unsaved 1");
    site.run(&format!("{again} --no-snapshot")).exits(0);
    assert!(decline_discarding(&site).contains(ONLY_COPY));
}
