//! Questions at a terminal: what comes before them, and which input answers them.

use crate::members::Members;
use crate::site::Site;
use crate::terminal::Terminal;

const QUESTION: &str = "Continue? [Y/n]";

pub fn only_an_answer_after_the_plan_and_its_warnings_counts() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    for (words, early, question, answer) in [
        ("remove node03", "\n", QUESTION, "n\n"),
        ("remove node03", "y\ny\n", QUESTION, "\u{4}"),
        ("stop", "lab\n", "to continue: ", "\n"),
        ("stop", "lab", "to continue: ", "\n"),
    ] {
        // The first line starts the program, so the early keys wait in the terminal by then.
        let mut terminal = Terminal::open(&site, &format!("read line; etcd-ha {words} -i lab.yaml"));
        terminal.press(&format!("\n{early}"));
        terminal.wait_for(question, 1);
        terminal.press(answer);
        let (code, screen) = terminal.end();
        assert_eq!(code, Some(130), "{screen}");
        assert_eq!(members.etcdctl(3, "member list").lines().count(), 3);
    }

    let (code, screen) = Terminal::open(&site, "etcd-ha destroy --data -i lab.yaml").answer(&[("to continue: ", "\n")]);
    let last_lines: Vec<&str> = screen.lines().rev().take(20).collect();
    let last_words: Vec<&str> = last_lines.iter().rev().flat_map(|line| line.split_whitespace()).collect();
    for stake in ["This stops cluster lab on node01", "all data in /var/lib/etcd.", "A snapshot is saved first, in /"] {
        assert!(code == Some(2) && last_words.join(" ").contains(stake), "{stake}: {screen}");
    }

    site.run("backup").exits(0);
    for words in ["destroy", "destroy --data", "restore latest"] {
        Terminal::open(&site, &format!("etcd-ha {words} -i lab.yaml --plain")).decline_on_one_screen();
    }

    site.write_settings("heartbeat-interval: 150");
    site.run("deploy").exits(0);
    let (code, screen) = Terminal::open(&site, "etcd-ha rollback -i lab.yaml").answer(&[(QUESTION, "n\n")]);
    assert!(code == Some(130) && screen.contains("This undoes the deploy of"), "{screen}");
    members.assert_variable("ETCD_HEARTBEAT_INTERVAL", Some("150"));
    site.write(&site.inventory(1..=3));
    let (code, screen) = Terminal::open(&site, "etcd-ha deploy -i lab.yaml").answer(&[(QUESTION, "y\n")]);
    let (before, after) = screen.split_once(QUESTION).unwrap();
    assert!(code == Some(0) && before.contains("reverts later changes") && !after.contains("reverts"), "{screen}");

    // No preview can know what the first member answers once it runs.
    site.lab.read("node01", "systemctl stop etcd");
    site.lab.read("node03", "systemctl stop etcd; rm -r /var/lib/etcd/member");
    let mut terminal = Terminal::open(&site, "etcd-ha repair -i lab.yaml");
    for (number, answer) in [(1, "y\n"), (2, "n\n")] {
        terminal.wait_for(QUESTION, number);
        terminal.press(answer);
    }
    let (code, screen) = terminal.end();
    assert_eq!(code, Some(130), "{screen}");
    members.etcdctl(1, "put key value");
    assert_eq!(site.lab.read("node03", "ls /var/lib/etcd"), "");
}
