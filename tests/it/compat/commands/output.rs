//! What commands print and write, beyond the record.

use super::Home;
use common::error::ExitStatus;
use common::testing::installed;
use report::{Event, JsonLines, Outcome, Sink as _};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::PermissionsExt as _;

fn objects(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn an_old_command_gets_a_tip_and_an_old_task_an_error() {
    let home = Home::new();
    for (old, present) in [
        ("run own.yaml", "playbook run"),
        ("ctl -- get key", "etcdctl"),
        ("proxy", "connect tunnel"),
        ("env", "connect shell"),
        ("prometheus --rules", "connect prometheus"),
        ("trust", "ssh trust"),
        ("ssh-config node01", "ssh show"),
        ("playbook restart", "playbook show restart"),
        ("upgrade --to 3.5.33", "upgrade VERSION"),
        ("history --hosts", "history"),
        ("certs issue --client --name app", "certs issue"),
    ] {
        let ran = home.run(old);
        assert!(ran.code == 2 && ran.stderr.contains(&format!("`etcd-ha {present}`")), "{old}: {ran:?}");
    }
    for (task, error) in [
        ("hand_over_leadership", "there is no task `hand_over_leadership`"),
        ("wait_healthy", "`wait_healthy` is part of each member's turn"),
        ("{ restart: { in_force: true } }", "in_force"),
    ] {
        fs::write(home.path("own.yaml"), format!("name: own\nplays: [{{ name: x, mode: rolling, tasks: [{task}] }}]"))
            .unwrap();
        let ran = home.run("playbook run own.yaml -i prod.yaml");
        assert!(ran.code == 2 && ran.stderr.contains(error), "{task}: {ran:?}");
    }
}

#[test]
fn openssl_reads_pkcs12_files() {
    if !installed("openssl") {
        return;
    }
    let home = Home::with_certificates();
    let ran = home.sh(r#"echo 'hunter 2' | "$0" certs export --format pkcs12 --export-pass-fd 0"#);
    assert_eq!(
        (ran.code, ran.stderr.as_str()),
        (0, "wrote prod.exports/admin.p12: certificate, key and CA of `admin`\n")
    );
    assert_eq!(fs::metadata(home.path("prod.exports/admin.p12")).unwrap().permissions().mode() & 0o777, 0o600);
    let read = "openssl pkcs12 -in prod.exports/admin.p12 -nodes -passin 'pass:hunter 2'";
    assert_eq!(home.sh(read).stdout.matches("BEGIN CERTIFICATE").count(), 2);
    let key = home.sh(&format!("{read} -nocerts | openssl pkey")).stdout;
    assert_eq!(key, home.sh("openssl pkey -in prod.pki/admin-key.pem").stdout);
    assert_ne!(home.sh("openssl pkcs12 -in prod.exports/admin.p12 -nodes -passin pass:").code, 0);

    let ran =
        home.sh(r#""$0" certs export --format pkcs12 --no-export-pass --to - | openssl pkcs12 -nodes -passin pass:"#);
    assert!(ran.stdout.contains("BEGIN PRIVATE KEY"), "{}", ran.stderr);
    for (flags, error) in [
        ("--format pkcs12 --no-export-pass", "`prod.exports/admin.p12` is there already"),
        ("--format pkcs12 --force", "use `--export-pass-command`"),
        ("--format pkcs12 --force --export-pass-command true", "nothing came from `--export-pass-command`"),
        ("--no-export-pass", "a password needs `--format pkcs12`"),
    ] {
        let ran = home.run(&format!("certs export {flags}"));
        assert!(ran.code == 2 && ran.stderr.contains(error), "{flags}: {ran:?}");
    }

    // A script that was started at a terminal gets no question.
    let ran = home.sh(r#"timeout 60 script -qec "'$0' certs export --format pkcs12 --force 2>log" /dev/null"#);
    assert_eq!((ran.code, ran.stdout.as_str()), (2, ""));
    assert!(fs::read_to_string(home.path("log")).unwrap().contains("stderr is redirected"));
}

#[test]
fn history_reads_logs_of_the_first_release_and_of_killed_runs() {
    let home = Home::new();
    assert_eq!(home.run("history show").code, 2);
    let folder = home.path(".local/state/etcd-ha/prod/runs");
    let log = r#"{"v":1,"time":"2026-11-22T10:14:30.121Z","event":"run_started","command":"upgrade","cluster":"prod","hosts":["node01"],"by":"ann@desk"}
{"v":1,"time":"2026-11-22T10:14:31.000Z","event":"hop_started","hop":1,"hops":2,"version":"3.5.33"}
{"v":1,"time":"2026-11-22T10:14:31.500Z","event":"round_trip","host":"node01","what":"connect","seconds":0.5,"parts":[["key exchange",0.25]],"sent":0,"got":0,"failed":false}
{"v":1,"time":"2026-11-22T10:14:32.000Z","event":"task_finished","host":"node01","task":"restart","outcome":"changed","changes":["restarted"],"seconds":1.0}
{"v":1,"time":"2026-11-22T10:1"#;
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("20261122T101430.120Z-upgrade-0.jsonl"), log).unwrap();
    let plan = home.run("plan -o json");

    let runs = objects(&home.run("history --local -o json").stdout);
    let fields = ["run", "command", "changes", "exit", "last_task", "unreadable_lines"];
    let runs: Vec<Value> = runs.iter().map(|run| fields.iter().map(|name| run[name].clone()).collect()).collect();
    assert_eq!(runs, [json!([2, "plan", 0, 1, null, 0]), json!([1, "upgrade", 1, null, "restart", 1])]);
    let shown = home.run("history show 1").stdout;
    for text in
        [" by ann@desk\n", "pass 1 of 2: etcd 3.5.33\n", "the last task was `restart` on node01\n", "1 line of "]
    {
        assert!(shown.contains(text), "{text}: {shown}");
    }
    assert!(home.run("history show 1 -vv").stdout.contains("key exchange"));
    assert_eq!(home.run("history show -o json").stdout.lines().last(), plan.stdout.lines().last());
    assert_eq!(home.run("history show 3").code, 2);
}

#[test]
fn events_come_once_and_end_with_a_recap() {
    let task = |host: &str, outcome| Event::TaskFinished {
        host: host.into(),
        task: "start".into(),
        title: None,
        outcome,
        seconds: 0.1,
    };
    let (command, cluster, version) = ("upgrade".to_owned(), "prod".to_owned(), "3.5.33".to_owned());
    let events = [
        Event::RunStarted {
            command: command.clone(),
            cluster: cluster.clone(),
            hosts: vec!["b".into(), "a".into()],
            by: None,
        },
        Event::PassStarted { pass: 1, passes: 2, version: version.clone() },
        Event::PassPending { pass: 1, passes: 2, version },
        task("a", Outcome::Ok),
        task("a", Outcome::Ok),
        task("a", Outcome::Changed { changes: vec!["started".into()] }),
        task("b", Outcome::Failed { kind: "failed".into(), error: "no".into(), hint: None }),
        Event::RunFinished {
            kind: None,
            pki_changed: true,
            not_compared: Vec::new(),
            command,
            cluster,
            exit: ExitStatus::Failed,
            message: "m".into(),
            notes: vec![],
            seconds: 1.0,
        },
    ];
    let mut bytes = Vec::new();
    let mut sink = JsonLines::new(&mut bytes);
    events.iter().for_each(|event| sink.event(time::OffsetDateTime::UNIX_EPOCH, event).unwrap());
    let lines = objects(&String::from_utf8(bytes).unwrap());
    assert_eq!(lines.len(), events.len());
    let recap = json!([
        { "host": "b", "ok": 0, "changed": 0, "failed": 1, "seconds": 0.1 },
        { "host": "a", "ok": 2, "changed": 1, "failed": 0, "seconds": 0.3 },
    ]);
    assert_eq!(lines.last().unwrap()["recap"], recap);
}
