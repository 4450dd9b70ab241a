//! Old command lines print and write what they did.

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
fn old_spellings_name_the_new_one_on_stderr_only() {
    let home = Home::with_certificates();
    fs::write(home.path("own.yaml"), home.run("playbook show start").stdout).unwrap();
    for (old, new, named) in [
        ("run own.yaml", "playbook run own.yaml", "playbook run"),
        ("ctl --on node02 -- get run", "etcdctl --on node02 get run", "etcdctl"),
        ("proxy --port 65535", "connect tunnel --port 65535", "connect tunnel"),
        ("-o json trust --yes", "-o json ssh trust --yes", "ssh trust"),
        ("-o json ssh-config node01", "-o json ssh show node01", "ssh show"),
        ("playbook", "playbook show", "playbook show [NAME]"),
        ("playbook deploy", "playbook show deploy", "playbook show [NAME]"),
        ("upgrade --dry-run --to=3.5.33", "upgrade 3.5.33 --dry-run", "upgrade VERSION"),
        ("history --hosts", "history", "history"),
        ("certs issue --client --name app --force", "certs issue --name app --force", "certs issue"),
        ("man ctl", "man etcdctl", "etcdctl"),
    ] {
        let (old_run, new_run) = (home.run(old), home.run(new));
        assert_eq!((old_run.code, &old_run.stdout), (new_run.code, &new_run.stdout), "{old}: {}", old_run.stderr);
        let warning = old_run.stderr.lines().next().unwrap();
        assert!(warning.ends_with(&format!("is an old spelling; the new one is `etcd-ha {named}`")), "{warning}");
        assert!(!new_run.stderr.contains("old spelling") && !new_run.stderr.contains("Usage:"), "{new_run:?}");
    }
    // An empty variable in a script must not turn the upgrade into a list of versions.
    assert_eq!(home.run("upgrade --to").code, 2);
}

#[test]
fn env_sets_and_unsets_five_variables() {
    let home = Home::with_certificates();
    let ran = home
        .sh(r#"eval "$("$0" env)"; echo $ETCDCTL_API $ETCDCTL_ENDPOINTS; ls $ETCDCTL_CACERT $ETCDCTL_CERT $ETCDCTL_KEY
        eval "$("$0" env --unset)"; env | grep -c ETCDCTL_"#);
    let folder = home.path(".local/state/etcd-ha/prod/client");
    let expected = format!(
        "3 https://192.0.2.1:2379,https://192.0.2.2:2379,https://192.0.2.3:2379\n{0}/admin-key.pem\n{0}/admin.pem\n{0}/ca.pem\n0\n",
        folder.display()
    );
    let mut lines: Vec<&str> = ran.stdout.lines().collect();
    lines[1..4].sort_unstable();
    assert_eq!(lines, expected.lines().collect::<Vec<_>>());
}

#[test]
fn prometheus_names_the_pki_folder_and_issues_nothing() {
    let home = Home::with_certificates();
    let certificate = |name: &str| format!("      cert_file: {:?}\n", home.path(&format!("prod.pki/{name}.pem")));
    assert!(home.run("prometheus").stdout.contains(&certificate("admin")));
    assert!(!home.path("prod.pki/clients").exists());
    home.run("certs issue --client --name prometheus");
    assert!(home.run("prometheus").stdout.contains(&certificate("clients/prometheus")));
    let rules = home.run("prometheus --rules").stdout;
    for line in ["  - name: \"etcd-prod\"\n", "expr: '(sum(up{job=\"etcd-prod\"}) or vector(0)) < 2'\n"] {
        assert!(rules.contains(line), "{rules}");
    }
}

#[test]
fn ssh_config_has_the_values_in_the_second_column() {
    let shown = Home::new().run("ssh-config node02").stdout;
    let port = shown.lines().find(|line| line.to_lowercase().starts_with("  port ")).unwrap();
    assert_eq!(port.split_whitespace().skip(1).take(2).collect::<Vec<_>>(), ["2", "#"], "{shown}");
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
    assert_eq!(home.run("history show -o json").stdout.lines().last(), plan.stdout.lines().last());
    assert_eq!(home.run("history show 3").code, 2);
}

#[test]
fn events_have_hops_and_a_recap() {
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
        task("b", Outcome::Failed { error: "no".into(), hint: None }),
        Event::RunFinished {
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
    for (line, name) in [(&lines[2], "hop_started"), (&lines[4], "hop_pending")] {
        let time = "1970-01-01T00:00:00.000Z";
        assert_eq!(line, &json!({ "v": 1, "time": time, "event": name, "hop": 1, "hops": 2, "version": "3.5.33" }));
    }
    let recap = json!([
        { "host": "b", "ok": 0, "changed": 0, "failed": 1, "seconds": 0.1 },
        { "host": "a", "ok": 2, "changed": 1, "failed": 0, "seconds": 0.3 },
    ]);
    assert_eq!(lines.last().unwrap()["recap"], recap);
}
