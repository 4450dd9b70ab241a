use super::*;
use model::cluster::HostNode;
use model::cluster::scene::Scene;

const NOW: f64 = 1_800_000_000.0;
const DROP_IN: &str = "/etc/systemd/system/etcd.service.d/extra.conf";
const KEY: &str = "/etc/ssl/etcd/key.pem";
const FILE: u32 = 0o100_644;
const FOLDER: u32 = 0o040_755;

/// The answers of a host on which all is a day old, and whose member became ready an hour ago.
#[derive(Clone)]
struct Answers {
    state: String,
    variables: String,
    /// Lines that replace those of the unchanged paths.
    paths: String,
    runs: Vec<OwnRun>,
}

impl Answers {
    fn new(number: u8) -> Self {
        let state = format!(
            "unit FragmentPath=/etc/systemd/system/etcd.service\nunit DropInPaths={DROP_IN}\nunit User=etcd\nunit Type=notify\n\
             command ExecStart /usr/bin/etcd\nstarted-program /usr/bin/etcd\nstarted-version 3.6.14\nlast-ready {}\n\
             booted 1000000\nmounted-all 2000000\nclock {NOW} 90000\n",
            NOW - 3600.0
        );
        let variables = format!(
            "ETCD_NAME=node0{number}\nETCD_KEY_FILE={KEY}\nETCD_LISTEN_PEER_URLS=https://10.19.0.{}:2380\n",
            54 + number
        );
        Self { state, variables, paths: String::new(), runs: Vec::new() }
    }

    /// `written_ago` and `changed_ago` are in seconds.
    fn with_entry(mut self, path: &str, mode: u32, written_ago: f64, changed_ago: f64) -> Self {
        self.paths += &format!("entry {mode:x}|root:root|0|{}|{}|{path}\n", NOW - written_ago, NOW - changed_ago);
        self
    }

    fn parse(&self, node: &HostNode<'_>) -> StartInputs {
        let variables = data_encoding::BASE64.encode(self.variables.as_bytes());
        let state = StartState::parse(&format!("{}started-variables {variables}\n", self.state), node.facts);
        let inputs = list_inputs(node.host, node.facts, &state);
        let mut answer = String::new();
        for input in &inputs {
            answer += &format!("input {}\n", input.path);
            let mut way: Vec<&std::path::Path> = std::path::Path::new(&input.path).ancestors().collect();
            way.reverse();
            for path in way {
                let is_file = path.extension().is_some() || path.ends_with("bin/etcd") || path.ends_with("db");
                let mode = if is_file { FILE } else { FOLDER };
                let (path, old) = (path.display(), NOW - 86_400.0);
                answer += &format!("way {path}\nentry {mode:x}|root:root|0|{old}|{old}|{path}\n");
            }
        }
        StartInputs { state, inputs, paths: PathStates::parse(&(answer + &self.paths)), runs: self.runs.clone() }
    }
}

/// The obstacles, the changes and the differences of the first host, beside two unchanged ones.
fn describe(faulty: &Answers) -> [Vec<String>; 3] {
    let scene = Scene::deployed();
    let cluster = scene.cluster();
    let nodes: Vec<HostNode<'_>> = cluster
        .observed()
        .map(|(host, facts)| HostNode { cluster: &cluster, host, facts, turn: None, probe: None })
        .collect();
    let own = faulty.parse(&nodes[0]);
    let others = [Answers::new(2).parse(&nodes[1]), Answers::new(3).parse(&nodes[2])];
    let differences = differences::list_differences(&nodes[0], &own, &[(nodes[1], &others[0]), (nodes[2], &others[1])]);
    [
        obstacles::list_obstacles(&nodes[0], &own),
        changes::list_changes(&nodes[0], &own).describe(),
        differences.iter().map(Difference::describe).collect(),
    ]
}

#[test]
fn the_changes_since_the_last_start_come_newest_first() {
    let mut answers = Answers::new(1)
        .with_entry(DROP_IN, FILE, 120.0, 120.0)
        .with_entry("/usr/bin/etcd", FILE, 99_999.0, 60.0)
        .with_entry("/var/lib", 0o040_700, 99_999.0, 30.0)
        // A new file in a folder is no change of the folder.
        .with_entry("/etc", FOLDER, 5.0, 5.0)
        .with_entry(KEY, FILE, 7200.0, 7200.0);
    answers.paths += "mount 89990000000 tmpfs rw /var/lib/etcd\nmount 1500000 ext4 rw /\n";
    let [_, changes, _] = describe(&answers);
    let expected = [
        "10 s ago (07:59:50 UTC): a file system (tmpfs) was mounted at /var/lib/etcd",
        "30 s ago (07:59:30 UTC): the owner, mode or place of the folder /var/lib was set; it has root:root 0700",
        "1 min 00 s ago (07:59:00 UTC): the program /usr/bin/etcd was replaced, or its owner or mode was set; it has root:root 0644; \
         it is etcd 3.6.14",
        &format!("2 min 00 s ago (07:58:00 UTC): the drop-in {DROP_IN} was written"),
        "the member last became ready 1 h 00 min ago (07:00:00 UTC)",
    ];
    assert_eq!(changes, expected);
}

#[test]
fn without_a_later_change_or_a_known_start_the_newest_changes_are_listed() {
    let mut answers = Answers::new(1).with_entry(KEY, FILE, 7200.0, 7200.0);
    for last_line in ["no later change was found", "nothing shows when the member last served"] {
        let [_, changes, _] = describe(&answers);
        assert!(changes[0].contains(KEY) && changes.last().unwrap().contains(last_line), "{changes:#?}");
        answers.state += "last-ready \n";
    }
}

#[test]
fn one_command_and_one_run_are_one_line_each() {
    let mut answers = Answers::new(1)
        .with_entry("/etc/ssl", 0o040_700, 99_999.0, 10.0)
        .with_entry("/etc/ssl/etcd", 0o040_700, 99_999.0, 10.1)
        .with_entry(KEY, FILE, 99_999.0, 10.2)
        .with_entry("/etc/systemd/system/etcd.service", FILE, 50.0, 50.0)
        .with_entry("/usr/bin/etcd", FILE, 55.0, 55.0)
        .with_entry(DROP_IN, FILE, 52.0, 52.0);
    answers.runs.push(OwnRun {
        id: "20270105T101500Z-1a2b3c4d".to_owned(),
        by: "ada@desk".to_owned(),
        keys: vec!["unit: none → [Nice=1]".to_owned()],
        command: "deploy".to_owned(),
        begin: NOW - 60.0,
        end: Some(NOW - 40.0),
    });
    let [_, changes, _] = describe(&answers);
    assert!(
        changes[0].ends_with("/etc/ssl was set; it has root:root 0700; 2 more paths below it changed, too"),
        "{changes:#?}"
    );
    assert!(
        changes[1].ends_with("`etcd-ha deploy` changed /etc/systemd/system/etcd.service and 1 more path; run 1a2b3c4d by ada@desk set unit: none → [Nice=1]"),
        "{changes:#?}"
    );
    // No run writes a drop-in.
    assert!(changes[2].ends_with("extra.conf was written"), "{changes:#?}");
}

#[test]
fn a_closed_folder_counts_only_on_the_way_to_what_etcds_user_opens() {
    let mut answers = Answers::new(1);
    answers.paths += &format!("denied x /etc/systemd\ndenied x /etc/ssl\ndenied x /etc/ssl/etcd\ndenied r {KEY}\n");
    let [obstacles, ..] = describe(&answers);
    assert_eq!(obstacles, ["its user `etcd` may not enter /etc/ssl, which has root:root 0755"]);
}

#[test]
fn differences_leave_out_names_and_addresses_and_show_no_secret() {
    let [.., differences] = describe(&Answers::new(1));
    assert_eq!(differences, [""; 0]);

    let mut answers = Answers::new(1).with_entry(KEY, 0o100_600, 9.0, 9.0);
    answers.state += "unit LimitNOFILESoft=16\nunit IPAddressDeny=secret\nstarted-version 3.7.1\n";
    answers.variables = answers.variables.replace(":2380", ":2480");
    answers.variables += "ETCD_AUTH_TOKEN=secret\nETCD_MY_KEY=secret\nETCD_LOG_LEVEL=loud\nETCD_CORS=https://a:secret@b\nETCD_METRICS=basic ETCD_INITIAL_CLUSTER_TOKEN=secret\nGOGC=secret\n";
    let [.., differences] = describe(&answers);
    let expected = [
        "etcd's version is 3.7.1, but 3.6.14 on node02, node03",
        "the option `auth-token` is not as on node02, node03",
        "the option `cors` is not as on node02, node03",
        "the option `listen-peer-urls` is https://10.19.0.55:2480, but https://10.19.0.56:2380 on node02",
        "the option `log-level` is loud, but not set on node02, node03",
        "the option `metrics` is not as on node02, node03",
        "an option that etcd does not know is not as on node02, node03",
        "the unit's `LimitNOFILE` is 16, but not set on node02, node03",
        "the unit's `IPAddressDeny` is not as on node02, node03",
        "the variable `GOGC` is not as on node02, node03",
        &format!("{KEY} is root:root 0600, but root:root 0644 on node02, node03"),
    ];
    assert_eq!(differences, expected);
}

#[test]
fn a_skipped_start_is_no_readiness() {
    // The journal's last start is a minute old, but the unit was last active an hour ago.
    let mut answers = Answers::new(1).with_entry(DROP_IN, FILE, 120.0, 120.0);
    answers.state += &format!("last-ready {}\nunit ActiveEnterTimestampMonotonic=86400000000\n", NOW - 60.0);
    let [_, changes, _] = describe(&answers);
    assert_eq!(changes[1], "the member last became ready 1 h 00 min ago (07:00:00 UTC)");
}
