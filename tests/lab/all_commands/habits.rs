//! What all commands do alike on real hosts: `confirm: always`, new host keys, and dry runs.

use crate::adoption::existing;
use crate::members::Members;
use crate::site::{Inventory, Site, shell};
use crate::terminal::Terminal;

const QUESTION: &str = "Continue? [y/N] ";
const NAME: &str = "to continue: ";
const TRUST: &str = "Trust it? [y/N] ";

/// Runs a line at a terminal, and gives one answer to all questions. Returns the exit code, and the words on the screen.
fn answering(site: &Site, line: &str, answer: &str) -> (Option<i32>, String) {
    let (code, screen) = Terminal::open(site, line).answer(&[QUESTION, NAME, TRUST].map(|question| (question, answer)));
    (code, screen.split_whitespace().collect::<Vec<_>>().join(" ") + " ")
}

/// Declines the question of a command on a terminal of 80 columns. Asserts that each of `stakes` is within the last 20 lines
/// up to the question, and that the plan has one heading.
fn assert_question_follows(site: &Site, arguments: &str, stakes: &[&str]) {
    let terminal = Terminal::open(site, &format!("stty cols 80 rows 24; etcd-ha {arguments} --plain"));
    let (_, screen) = terminal.answer(&[(QUESTION, "\n"), (NAME, "\n")]);
    let (before_question, _) = screen.split_once(QUESTION).or(screen.split_once(NAME)).expect(&screen);
    let lines: Vec<&str> = before_question.lines().map(str::trim).collect();
    let visible_text = lines[lines.len().saturating_sub(20)..].join(" ");
    assert!(stakes.iter().all(|stake| visible_text.contains(stake)), "{screen}");
    assert_eq!(screen.matches(": changes").count(), 1, "{screen}");
}

pub fn with_confirm_always_nothing_restarts_or_is_deleted_without_a_yes() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    let before = site.pids();
    assert_eq!(answering(&site, "etcd-ha restart node02", "n\n").0, Some(0), "without the key, it does not ask");
    assert_eq!([0, 1, 2].map(|index| site.pid(index + 1) == before[index]), [true, false, true]);

    let write = |settings: &str| {
        let sections = "confirm: always\nbackup: { keep: { last: 1 } }\n".to_owned();
        site.write(&Inventory { sections, settings: settings.to_owned(), ..site.inventory(1..=3) });
    };
    write("heartbeat-interval: 150");
    site.run("deploy").exits(0);
    site.run("certs issue --name app").exits(0);
    members.etcdctl(1, "put a 1");
    site.run("backup").exits(0);
    members.etcdctl(1, "put a 2");
    assert!(answering(&site, "etcd-ha backup", "\n").1.contains("the old backups stay"));
    members.etcdctl(1, "put b 1");
    write("heartbeat-interval: 160");
    let files = || shell(&site.path(""), "ls lab.backups/lab-*.db; cat lab.yaml lab.pki/clients/app.pem");
    let before = (site.pids(), files(), members.etcdctl(1, "member list"));
    for (words, plan) in [
        ("rollback", "150ms → default"),
        ("deploy", "150ms → 160ms"),
        ("deploy --allow-outage", "150ms → 160ms"),
        ("restart", "one member at a time"),
        ("restart -o json", "one member at a time"),
        ("remove node03", "voters: 3 → 2"),
        ("stop node02", "node02"),
        ("stop", "stops all 3 members"),
        ("reboot --all", "one member at a time"),
        ("drill node02", "node02"),
        ("certs revoke app", "revoke all certificates of `app`"),
        ("certs issue --name app --force", "replace"),
        ("backup prune", "This deletes"),
        ("backup delete lab.backups/lab-*.db", "This deletes"),
        ("restore latest", "1 revision will be lost"),
        ("destroy", "permanently"),
    ] {
        let (_, screen) = answering(&site, &format!("etcd-ha {words} 2>&1 | tee log"), "\n");
        let shown = screen.split_once(QUESTION).or(screen.split_once(NAME)).map(|(shown, _)| shown);
        assert!(
            shown.is_some_and(|shown| shown.contains(plan)) && screen.contains("nothing was changed"),
            "{words}: {screen}"
        );
    }
    let (code, screen) = answering(&site, "etcd-ha deploy >log 2>&1", "\n");
    assert!(code == Some(130) && screen.contains("150ms → 160ms"), "{screen}");
    for words in ["stop", "stop node02", "start", "drill", "backup", "lock release", "ssh trust"] {
        site.run(&format!("{words} --dry-run")).exits(0);
    }
    assert_question_follows(&site, "destroy --data --no-snapshot", &["node03 (", "all data", "No snapshot"]);
    assert_eq!((site.pids(), files(), members.etcdctl(1, "member list")), before);

    let (code, screen) = answering(&site, "mkdir other; cd other; etcd-ha -i ../lab.yaml restore latest --dry-run", "");
    assert!(
        code == Some(0)
            && screen.contains("Searched: `../lab.backups`, `.`, `..`")
            && screen.contains("Cluster now: 2 keys"),
        "{screen}"
    );
    answering(&site, "etcd-ha deploy 2>&1 | tee log", "y\n");
    members.assert_variable("ETCD_HEARTBEAT_INTERVAL", Some("160"));
    assert_eq!(answering(&site, "etcd-ha rollback -y", "n\n").0, Some(0));
    members.assert_variable("ETCD_HEARTBEAT_INTERVAL", Some("150"));
    site.lab.read("node03", "systemctl stop etcd; rm -r /var/lib/etcd/member");
    let replace_by_address = format!("replace {}", site.lab.address(3));
    assert_question_follows(&site, &replace_by_address, &["node03", "from the cluster", "voters: 3 → 2"]);
    assert_eq!(answering(&site, "etcd-ha replace node03", "\n").0, Some(130));
    assert_eq!(members.etcdctl(1, "member list"), before.2);
    assert_eq!(answering(&site, "etcd-ha replace node03", "y\n").0, Some(0));
    assert_ne!(members.etcdctl(1, "member list"), before.2);
}

pub fn an_unknown_host_key_is_shown_and_asked_about() {
    let site = Site::up(3);
    let release = site.inventory(1..=3).release;
    let version = site.version.clone();
    let site = existing(site, "kubespray", Some(&version));
    let fingerprint = shell(
        &site.path(""),
        &format!("ssh-keygen -lF {} -f known_hosts | grep -o 'SHA256:[^ ]*' | head -n 1", site.lab.address(1)),
    );
    let known = || std::fs::read_to_string(site.path("keys")).unwrap_or_default().lines().count();
    let adopt = format!(
        "etcd-ha adopt {} --cluster lab --take-ca-key --known-hosts keys --identity identity",
        site.lab.address(1)
    );
    std::fs::copy(site.lab.identity(), site.path("identity")).unwrap();

    let (code, screen) = answering(&site, &adopt, "\n");
    assert!(code == Some(1) && screen.split_once(TRUST).unwrap().0.contains(fingerprint.trim()), "{screen}");
    assert_eq!((known(), screen.matches(TRUST).count()), (0, 1));
    let (code, screen) = answering(&site, &format!("{adopt} --dry-run"), "y\n");
    assert_eq!((code, known(), screen.matches(TRUST).count()), (Some(0), 3, 3), "{screen}");
    assert!(!site.path("lab.yaml").exists() && !site.path("lab.pki").exists());
    let (code, screen) = answering(&site, &adopt, "n\n");
    assert!(code == Some(0) && !screen.contains("replaces it"), "{screen}");
    crate::adoption::edit(&site, "hosts:\n", &format!("release: {release}\nhosts:\n"));
    let plan = site.run_with("plan --take-over").exits(0).never_says(&["True → true", "initial-advertise", "-file:"]);
    let lines_of_takeover = plan.stdout.lines().filter(|line| !line.contains("install the backup timer"));
    assert!(lines_of_takeover.count() <= 16, "{}", plan.report());
    site.run("deploy --take-over").exits(0);

    site.lab.start(4, "bookworm", &[]);
    let new = site.lab.address(4);
    let replace = format!("replace etcd3 --with etcd4={new}");
    site.run(&replace).exits(1).says(&["--accept-new"]);
    for words in [format!("ssh trust {new} --yes"), format!("{replace} --accept-new --dry-run")] {
        site.run(&words).exits(0);
        assert_eq!(known(), 4);
        shell(&site.path(""), "sed -i 4d keys");
    }
    let (code, screen) = answering(&site, &format!("etcd-ha {replace}"), "y\n");
    assert_eq!((code, known(), screen.matches(TRUST).count()), (Some(0), 4, 1), "{screen}");
    assert!(site.lab.read("node01", "/root/ctl member list").contains(&new));
}
