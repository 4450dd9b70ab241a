//! Which secrets each command asks for. No host answers, so a command that has its secrets ends at the hosts.

use super::{Desk, UNREACHABLE};

const SECTIONS: &str = "auth: { password: { command: sh secret own } }
clients: { shop: { password: { command: sh secret client } } }
backup:
  schedule: daily
  targets: [{ to: 's3://backups/prod', endpoint: 'http://127.0.0.1:1', member_credentials: { command: sh secret member } }]
";
const SECRETS: [(&str, &str); 3] = [
    ("own", "`auth.password`"),
    ("client", "`clients.shop.password`"),
    ("member", "`backup.targets.member_credentials`"),
];

#[test]
fn a_run_names_all_that_it_lacks_and_runs_each_command_once() {
    let commands: [(&str, &[&str]); 8] = [
        ("plan", &["own", "client", "member"]),
        ("deploy", &["own", "client", "member"]),
        ("restart", &["own"]),
        ("repair", &["own"]),
        ("replace node03", &["own"]),
        ("remove node03 --yes", &["own"]),
        ("rollback", &["own"]),
        ("maintain", &["own"]),
    ];
    for present_bits in 0..1 << SECRETS.len() {
        let desk = Desk::new();
        desk.write("prod.yaml", &format!("{UNREACHABLE}{SECTIONS}"));
        desk.write("secret", "echo $1 >>calls; cat $1 2>/dev/null");
        let mut missing = Vec::new();
        for (bit, (name, _)) in SECRETS.iter().enumerate() {
            if present_bits & (1 << bit) == 0 {
                missing.push(*name);
            } else {
                desk.write(name, "AWS_ACCESS_KEY_ID=s3cret\nAWS_SECRET_ACCESS_KEY=s3cret\n");
            }
        }
        for (command, needed) in commands {
            desk.write("calls", "");
            let ended = desk.run(&format!("{command} -i prod.yaml"));
            let context = format!("{command} without {missing:?}: {}", ended.stderr);
            assert!(ended.status != 0 && !ended.stderr.contains("s3cret"), "{context}");
            for (name, key) in SECRETS {
                assert_eq!(ended.stderr.contains(key), needed.contains(&name) && missing.contains(&name), "{context}");
                let calls = desk.read("calls").lines().filter(|line| *line == name).count();
                assert_eq!(calls, usize::from(needed.contains(&name)), "{name}, {context}");
            }
        }
    }
}
