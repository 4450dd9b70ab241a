//! Accidents that one `undelete` cannot undo. Its last lines have to lead to the rest.

use super::{follow_advice, one_member};
use crate::site::{Inventory, Ran, Site};
use crate::terminal::Terminal;
use crate::writer::connect;
use etcd_client::{Client, DeleteOptions, GetOptions, PutOptions};
use serde_json::Value;
use tokio::runtime::Runtime;

/// A client of the only member.
struct App {
    client: Client,
    runtime: Runtime,
}

impl App {
    fn connect(site: &Site) -> Self {
        let runtime = Runtime::new().unwrap();
        let client = runtime.block_on(connect(&site.path("lab.pki"), &site.lab.address(1))).unwrap();
        Self { client, runtime }
    }

    /// Returns the revision. The lease 0 is none.
    fn put(&mut self, key: &str, value: &str, lease: i64) -> i64 {
        let put = self.client.put(key, value, Some(PutOptions::new().with_lease(lease)));
        self.runtime.block_on(put).unwrap().header().unwrap().revision()
    }

    fn fill(&mut self, folder: &str, keys: usize, lease: i64) {
        for number in 0..keys {
            self.put(&format!("{folder}{number:02}"), "old", lease);
        }
    }

    fn delete_prefix(&mut self, prefix: &str) {
        self.runtime.block_on(self.client.delete(prefix, Some(DeleteOptions::new().with_prefix()))).unwrap();
    }

    fn delete_key_by_key(&mut self, folder: &str) {
        for number in 0..self.values(folder).len() {
            self.delete_prefix(&format!("{folder}{number:02}"));
        }
    }

    fn values(&mut self, prefix: &str) -> Vec<String> {
        let all = self.runtime.block_on(self.client.get(prefix, Some(GetOptions::new().with_prefix()))).unwrap();
        all.kvs().iter().map(|one| one.value_str().unwrap().to_owned()).collect()
    }

    fn grant_lease(&mut self) -> i64 {
        self.runtime.block_on(self.client.lease_grant(6000, None)).unwrap().id()
    }

    fn end_lease(&mut self, lease: i64) {
        self.runtime.block_on(self.client.lease_revoke(lease)).unwrap();
    }

    fn compact(&mut self) {
        let revision = self.put("/other/key", "", 0);
        self.runtime.block_on(self.client.compact(revision, None)).unwrap();
    }

    /// Deletes three folders with five keys each, and makes so many other writes after each.
    fn lose_three_folders(&mut self, prefix: &str, pause: usize) {
        let folders = ["a", "b", "c"].map(|name| format!("{prefix}{name}/"));
        for folder in &folders {
            self.fill(folder, 5, 0);
        }
        for folder in &folders {
            self.delete_key_by_key(folder);
            self.fill("/other/", pause, 0);
        }
    }
}

fn a_loop_over_top_folders(site: &Site, app: &mut App) {
    app.lose_three_folders("/tenant-", 0);
    site.run("undelete --prefix= --dry-run").exits(0).says(&["15 of 15 keys would be back"]);
    site.run("undelete /tenant- --yes").exits(0).says(&["15 of 15 keys are back"]).never_says(&["still absent"]);
    assert_eq!(app.values("/tenant-"), ["old"; 15]);
    site.run("undelete").exits(0).never_says(&["undelete --revision"]);
}

fn a_loop_with_pauses(site: &Site, app: &mut App) {
    // The first folder lies before the thousand revisions that are enough for the last one.
    app.lose_three_folders("/paused/", 400);
    let dry = site.run("undelete /paused/ --dry-run -o json").exits(0);
    let summary: Value = serde_json::from_str(dry.stdout.lines().last().unwrap()).unwrap();
    assert_eq!(summary["still_absent"][0]["keys"], 10, "{summary}");
    site.run("undelete /paused/ --yes").exits(0).says(&["still absent: 10 keys of 2 other deletions"]);

    let second = &summary["still_absent"][0]["deletions"][0]["last_revision"];
    let ran = site.run(&format!("undelete /paused/ --revision {second}")).exits(0);
    let ran = ran.says(&["still absent: 5 keys of 1 other deletion", "/paused/a/"]).never_says(&["/paused/c/"]);
    follow_advice(site, &ran, "ordinary").exits(0).says(&["5 of 5 keys are back"]).never_says(&["still absent"]);
    assert_eq!(app.values("/paused/"), ["old"; 15]);
    follow_advice(site, &ran, "ordinary").exits(0).says(&["no key is still absent"]);
}

fn jobs_and_an_expiry_after_the_accident(site: &Site, app: &mut App) {
    let lease = app.grant_lease();
    app.fill("/svc/live/", 30, lease);
    app.lose_three_folders("/svc/config-", 110);
    for number in 0..25 {
        app.put(&format!("/svc/jobs/{number}"), "done", 0);
        app.delete_prefix("/svc/jobs/");
    }
    app.end_lease(lease);
    site.run("undelete /svc/live/ --yes").exits(1).says(&["still absent: 30 keys whose lease has ended"]);
    let ran = site.run("undelete /svc/ --yes").exits(0).says(&["25 keys of routine", "30 keys whose lease has ended"]);
    for (category, keys) in [("ordinary", 15), ("expired", 15 + 30), ("routine", 15 + 30 + 25)] {
        follow_advice(site, &ran, category).exits(0);
        assert_eq!(app.values("/svc/").len(), keys, "{category}");
    }
}

fn choices_at_a_terminal(site: &Site, app: &mut App) {
    let lease = app.grant_lease();
    app.fill("/asked/live/", 2, lease);
    app.lose_three_folders("/asked/", 110);
    app.end_lease(lease);
    for (choice, keys) in [("3\n", 2), ("\n", 2 + 5), ("1\n", 2 + 10)] {
        let terminal = Terminal::open(site, "etcd-ha undelete /asked/ -i lab.yaml");
        let (code, screen) = terminal.answer(&[("alone] ", choice), ("[y/N] ", "y\n")]);
        assert_eq!((code, app.values("/asked/").len()), (Some(0), keys), "{screen}");
    }
}

fn new_values_and_an_ended_lease(site: &Site, app: &mut App) {
    let ending = app.grant_lease();
    app.put("/db/config", "tuned\x1b", 0);
    app.put("/db/leader", "first", ending);
    app.put("/db/member", "first", ending);
    app.delete_prefix("/db/");
    app.end_lease(ending);
    let living = app.grant_lease();
    app.put("/db/config", "default", 0);
    app.put("/db/leader", "second", living);
    site.run("undelete /db/ --overwrite").exits(2).says(&["--yes"]);
    site.run("undelete --prefix= --overwrite --yes").exits(2).says(&["the prefix is empty"]);
    let ran = site.run("undelete /db/ --yes").exits(1).says(&["for a new value:\n  /db/config\n", "0 of 3 keys"]);
    follow_advice(site, &ran, "--show-values").exits(0).says(&["/db/config\ntuned\\x1b\n/db/leader\nfirst\n"]);
    assert_eq!(app.values("/db/"), ["default", "second"]);
    // The new leader's lock stays.
    follow_advice(site, &ran, "--overwrite").exits(1);
    follow_advice(site, &ran, "--without-leases").exits(1);
    site.run("undelete /db/ --overwrite --without-leases --yes").exits(1).says(&["2 of 3 keys"]);
    assert_eq!(app.values("/db/"), ["tuned\x1b", "second", "first"]);
}

/// Runs a `rewind` and the `put-back` after it, as `timeline` has printed them below the line with `event`.
fn undo_event(site: &Site, timeline: &Ran, event: &str) -> Ran {
    let lines = timeline.stdout.lines().skip_while(|line| !line.contains(event));
    let commands: Vec<&str> = lines.filter_map(|line| line.strip_prefix("  etcd-ha ")).take(2).collect();
    assert_eq!(commands.len(), 2, "{}", timeline.report());
    site.run_printed_line(commands[0]).exits(0);
    site.run_printed_line(&format!("{} --yes", commands[1])).exits(0)
}

fn overwritten_values(site: &Site, app: &mut App) {
    app.put("/cfg/db-url", "right", 0);
    let first_accident = app.put("/cfg/db-url", "wrong", 0);
    app.fill("/other/", 5, 0);
    app.put("/cfg/db-url", "worse", 0);
    let timeline = site.run("backup timeline --prefix /cfg/db-url").exits(0).never_says(&["no key was deleted"]);
    undo_event(site, &timeline, &format!("revision {first_accident}: "));
    assert_eq!(app.values("/cfg/db-url"), ["right"]);

    app.fill("/shop/conf/", 20, 0);
    app.put("/shop/price", "1", 0);
    app.fill("/other/", 40, 0);
    for number in 0..21 {
        app.put(&format!("/shop/conf/{number:02}"), "wrong", 0);
    }
    app.put("/shop/price", "2", 0);
    let timeline = site.run("backup timeline --prefix /shop/").exits(0);
    undo_event(site, &timeline, "keys with the prefix").says(&[
        "/shop/conf/  20",
        "outside /shop/conf/:\n  /shop/price\n",
        "left in place",
        "  /shop/conf/20 ",
    ]);
    assert_eq!(app.values("/shop/conf/")[..20], ["old"; 20]);
}

fn a_compaction_within_a_pause(site: &Site, app: &mut App) {
    app.lose_three_folders("/split/early-", 0);
    app.compact();
    app.fill("/other/", 110, 0);
    app.lose_three_folders("/split/late-", 0);
    let ran = site.run("undelete /split/ --yes").exits(0).says(&["only between revisions"]);
    let timeline = follow_advice(site, &ran, "timeline").exits(0);
    let oldest = timeline.stdout.lines().find_map(|line| line.strip_prefix("  etcd-ha ")).unwrap();
    site.run_printed_line(oldest).exits(0).never_says(&["still absent"]);
    assert_eq!(app.values("/split/"), ["old"; 30]);
}

fn values_that_are_too_large(site: &Site, app: &mut App) {
    // This fits into a put, but not into a transaction.
    const NEAR_LIMIT: usize = 1_572_820;
    for (key, size) in [("/c/a", 1), ("/c/big", NEAR_LIMIT), ("/c/medium", 200_000), ("/c/z", 1)] {
        app.put(key, &"x".repeat(size), 0);
    }
    site.run("backup").exits(0);
    app.delete_prefix("/c/");
    site.run("undelete /c/ --dry-run").exits(0).says(&["1 value may be too large"]);
    site.run("undelete /c/ --yes").exits(1).says(&["etcd rejects `/c/big`", "3 of 4 keys are back"]);
    assert_eq!(app.values("/c/").len(), 3);

    // The member gets a lower limit than the inventory has, so it rejects a transaction with several keys.
    app.delete_prefix("/c/");
    site.write(&Inventory { settings: "max-request-bytes: 100000".to_owned(), ..site.inventory(1..=1) });
    site.run("deploy --allow-outage").exits(0);
    site.write(&site.inventory(1..=1));
    site.run("backup put-back latest --prefix /c/").exits(1).says(&["rejects `/c/big`", "rejects `/c/medium`"]);
    assert_eq!(App::connect(site).values("/c/"), ["x", "x"]);
}

pub fn the_printed_commands_bring_back_every_key() {
    let site = one_member();
    let mut app = App::connect(&site);
    a_loop_over_top_folders(&site, &mut app);
    a_loop_with_pauses(&site, &mut app);
    jobs_and_an_expiry_after_the_accident(&site, &mut app);
    choices_at_a_terminal(&site, &mut app);
    new_values_and_an_ended_lease(&site, &mut app);
    overwritten_values(&site, &mut app);
    a_compaction_within_a_pause(&site, &mut app);
    values_that_are_too_large(&site, &mut app);
}
