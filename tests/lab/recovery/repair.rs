//! Breaks a cluster in one to three ways, and then does only what `repair` says.
//!
//! `ETCD_HA_REPAIR_ROUNDS=N` plays that many random combinations of `ETCD_HA_REPAIR_SEED`. `ETCD_HA_REPAIR_PLAY=3:stopped@1+frozen@2`
//! plays one: the number of members, and each fault with its host.

use crate::members::{Members, node};
use crate::site::{Site, shell};
use crate::terminal::Terminal;
use crate::waiting::eventually;
use crate::writer::connect;
use etcd_client::{AlarmAction, AlarmOptions, AlarmType};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

const MAX_COMMANDS: usize = 3;
const PLAYS: [&str; 8] = [
    "3:system-reinstalled@1+data-archived@2+data-gone@3",
    "3:certificates-expired@1+data-gone@3",
    "3:data-gone@1+log-zeroed@2",
    "3:certificates-expired@1+data-gone@3+killed@2",
    "3:learner-added@1+value-changed@2+disabled@3",
    "3:alarm-nospace@3+unit-deleted@1+stopped@2",
    "3:certificates-deleted@1+database-damaged@1+data-gone@3",
    "1:restored-by-hand@1",
];

pub enum Fault {
    /// A script on the host, in which `$CTL` is its etcdctl.
    Script(&'static str),
    /// A script in the data directory, while the member is stopped.
    Data(&'static str),
    /// A script, and the one with which a person ends the fault.
    Outside(&'static str, &'static str),
    /// The same with commands of the lab.
    Lab(&'static str, &'static str),
    /// A command that is killed once it prints these words, if it comes that far.
    Killed(&'static str, &'static str),
    Other(fn(&Site, usize)),
}

use Fault::{Data, Killed, Lab, Other, Outside, Script};

pub const FAULTS: [(&str, Fault); 34] = [
    ("stopped", Script("systemctl stop etcd")),
    ("killed", Script("systemctl kill -s KILL etcd")),
    ("frozen", Script("systemctl kill -s STOP etcd")),
    ("disabled", Script("systemctl disable -q etcd")),
    (
        "unit-deleted",
        Script("systemctl disable -q --now etcd; rm /etc/systemd/system/etcd.service; systemctl daemon-reload"),
    ),
    ("release-deleted", Script("systemctl stop etcd; rm -r /opt/etcd/releases/*; systemctl start --no-block etcd")),
    ("certificates-deleted", Script("rm /etc/etcd/active/ssl/*; systemctl restart --no-block etcd")),
    ("certificates-expired", Other(expire_certificates)),
    ("peer-revoked", Other(revoke_next_peer)),
    (
        "option-appended",
        Script("echo ETCD_HEARTBEAT_INTERVAL=abc >>/etc/etcd/active/etcd.conf; systemctl restart --no-block etcd"),
    ),
    (
        "host-wiped",
        Script(
            "systemctl disable -q --now etcd; rm -r /etc/systemd/system/etcd.service /etc/etcd /opt/etcd /var/lib/etcd/*; systemctl daemon-reload",
        ),
    ),
    (
        "old-copy",
        Script(
            "cd /var/lib/etcd; systemctl stop etcd; cp -a member /root/copy || exit; timeout 10 systemctl start etcd; $CTL put other x; \
             systemctl stop etcd; rm -r member; mv /root/copy member; systemctl start --no-block etcd",
        ),
    ),
    ("alarm-nospace", Other(|site, host| raise_alarm(site, host, AlarmType::Nospace))),
    ("alarm-corrupt", Other(|site, host| raise_alarm(site, host, AlarmType::Corrupt))),
    (
        "damaged-in-silence",
        Data(
            "truncate -c -s 8192 member/snap/db; mkdir -p /run/systemd/system/etcd.service.d; printf '[Service]\\nStandardOutput=null\\n\
             StandardError=null\\n' >/run/systemd/system/etcd.service.d/mute.conf; systemctl daemon-reload",
        ),
    ),
    ("data-gone", Data("rm -r member")),
    ("data-archived", Data("tar -czf /root/data.tgz member; rm -r member")),
    (
        "system-reinstalled",
        Script(
            "systemctl disable -q --now etcd; rm -r /etc/systemd/system/etcd.service /etc/etcd /opt/etcd; systemctl daemon-reload; \
             chown -R 4321 /var/lib/etcd",
        ),
    ),
    ("database-gone", Data("rm member/snap/db")),
    ("database-damaged", Data("dd if=/dev/zero of=member/snap/db bs=8K count=1 conv=notrunc")),
    ("log-zeroed", Data("dd if=/dev/zero of=$(ls member/wal/*.wal) bs=256K count=1 conv=notrunc")),
    ("value-changed", Data("LC_ALL=C sed -i s/the-truth/a-mistake/g member/snap/db")),
    (
        "restored-by-hand",
        Data(
            "etcdutl snapshot restore --skip-hash-check member/snap/db --data-dir /root/r; rm -r member; mv /root/r/member .",
        ),
    ),
    ("learner-added", Other(|site, host| add_member(site, host, "--learner"))),
    ("voter-added", Other(|site, host| add_member(site, host, ""))),
    ("member-removed", Script("$CTL member remove $($CTL member list | grep \", $(hostname),\" | cut -d, -f1)")),
    (
        "masked",
        Outside(
            "systemctl stop etcd; rm /etc/systemd/system/etcd.service; systemctl mask -q etcd",
            "systemctl unmask etcd.service",
        ),
    ),
    (
        "disk-full",
        Outside(
            "systemctl stop etcd; mv /var/lib/etcd/member /root/member; mount -t tmpfs -o mode=700,uid=etcd tmpfs /var/lib/etcd; \
             mv /root/member /var/lib/etcd; mount -o remount,size=$(du -sk /var/lib/etcd | cut -f 1)k /var/lib/etcd; \
             systemctl start --no-block etcd",
            "mount -o remount,size=4g /var/lib/etcd",
        ),
    ),
    (
        "port-taken",
        Outside(
            "systemctl stop etcd; systemd-run -q -u thief systemd-socket-activate -a -l 2380 cat; \
             until ss -Hltn | grep -q :2380; do sleep 0.05; done; systemctl start --no-block etcd",
            "systemctl stop thief",
        ),
    ),
    (
        "peers-cut",
        Outside(
            "ip rule add ipproto 6 dport 2380 blackhole; ip rule add ipproto 6 sport 2380 blackhole",
            "while ip rule del type blackhole; do :; done",
        ),
    ),
    ("power-off", Lab("kill", "start")),
    ("cable-pulled", Lab("cut", "heal")),
    ("restart-killed", Killed("restart", "restart: changed")),
    ("restore-killed", Killed("restore latest --again --yes-restore lab", "stop_for_swap: changed")),
];

/// Gives the host a revocation list with the serial number of the next member's peer certificate.
fn revoke_next_peer(site: &Site, host: usize) {
    let script = format!(
        "set -e; printf '[ca]\\ndefault_ca=own\\n[own]\\ndatabase=index\\ndefault_md=sha256\\ndefault_crl_days=9\\ncrlnumber=number\\n' >ca.conf; echo 01 >number
        serial=$(openssl x509 -in lab.pki/{}-peer.pem -noout -serial | cut -d= -f2)
        printf 'R\\t400101000000Z\\t200101000000Z\\t%s\\tunknown\\t/CN=peer\\n' $serial >index
        openssl ca -gencrl -config ca.conf -cert lab.pki/ca.pem -keyfile lab.pki/ca-key.pem | openssl crl -outform DER | base64",
        node(host % 3 + 1)
    );
    let list = shell(&site.path(""), &script);
    site.lab.exec(
        &node(host),
        &format!("echo '{list}' | base64 -d >/etc/etcd/ssl/crl.der; systemctl restart --no-block etcd"),
    );
}

/// Lets the admin's and all members' certificates expire.
fn expire_certificates(site: &Site, _: usize) {
    let expire = |name: &str| {
        let script = format!(
            "set -e; openssl x509 -x509toreq -in {name}.pem -signkey {name}-key.pem -copy_extensions copyall -out req.tmp
            openssl x509 -req -in req.tmp -CA ca.pem -CAkey ca-key.pem -days -1 -copy_extensions copyall -out {name}.pem
            rm -f req.tmp ca.srl; cat {name}.pem"
        );
        shell(&site.path("lab.pki"), &script)
    };
    expire("admin");
    for host in (1..=5).map(node).filter(|host| site.path(&format!("lab.pki/{host}-server.pem")).exists()) {
        for role in ["server", "peer"] {
            site.lab.exec(
                &host,
                &format!("cat >/etc/etcd/ssl/{role}.pem <<'END'\n{}END\n", expire(&format!("{host}-{role}"))),
            );
        }
    }
}

/// Raises one of etcd's alarms for the host's member, if that can be asked.
fn raise_alarm(site: &Site, host: usize, alarm: AlarmType) {
    raise_alarm_with(site, "lab.pki", host, alarm);
}

/// The same with the admin certificate in this folder.
pub fn raise_alarm_with(site: &Site, folder: &str, host: usize, alarm: AlarmType) {
    let raise = async {
        let mut client = connect(&site.path(folder), &site.lab.address(host)).await?;
        let mut options = AlarmOptions::new();
        options.with_member(client.status().await.ok()?.header()?.member_id());
        client.alarm(AlarmAction::Activate, alarm, Some(options)).await.ok()
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    drop(runtime.block_on(async { tokio::time::timeout(Duration::from_secs(10), raise).await }));
}

/// Adds a member at an address of the lab that has no host. etcd refuses that for some seconds after a member has connected.
fn add_member(site: &Site, host: usize, flags: &str) {
    let (etcdctl, address) = (Members::of(site, host).etcdctl_line(host), site.lab.address(6));
    site.lab
        .exec(&node(host), &format!("sleep 6; {etcdctl} member add other {flags} --peer-urls https://{address}:2380"));
}

impl Fault {
    /// An earlier fault may have left nothing to break. Returns whether a restore has run to its end.
    pub fn set(&self, members: &Members<'_>, host: usize) -> bool {
        let (site, name) = (members.site, node(host));
        match self {
            Script(script) | Outside(script, _) => {
                site.lab.exec(&name, &format!("CTL='{}'; {script}", members.etcdctl_line(host)));
            }
            Data(script) => {
                let change = format!("cd /var/lib/etcd; {script}; chown -R etcd:etcd .");
                site.lab.exec(&name, &format!("systemctl stop etcd; {change}; systemctl start --no-block etcd"));
            }
            Lab(verb, _) => _ = site.lab.command().args([*verb, &name]).output(),
            Killed(words, at) => {
                let has_ended = catch_unwind(AssertUnwindSafe(|| site.start(words).kill_at(at))).is_err();
                return has_ended && words.starts_with("restore") && members.site.run("status").code == Some(0);
            }
            Other(set) => set(site, host),
        }
        false
    }

    /// Ends the fault, if that takes a person.
    pub fn end(&self, site: &Site, host: usize) -> bool {
        match self {
            Outside(_, script) => _ = site.lab.exec(&node(host), script),
            Lab(_, verb) => _ = site.lab.command().args([*verb, &node(host)]).output(),
            _ => return false,
        }
        true
    }
}

/// Returns the number of commands, or 0 if `status` was green before them.
fn play(text: &str) -> usize {
    let (size, faults) = text.split_once(':').unwrap();
    let size: usize = size.parse().unwrap();
    let read = |word: &str| {
        let (name, host) = word.split_once('@').unwrap();
        (&FAULTS.iter().find(|(own, _)| *own == name).expect("a known fault").1, host.parse::<usize>().unwrap())
    };
    let mut faults: Vec<(&Fault, usize)> = faults.split('+').map(read).collect();
    let site = if size == 3 { Site::deployed() } else { Site::up(size).with_release() };
    site.run("deploy").exits(0);
    let mut members = Members::of(&site, size);
    members.etcdctl(1, "put key the-truth");
    site.run("backup").exits(0);
    members.etcdctl(1, "put late kept");
    // A linearizable read waits until the member has it, so that any survivor does.
    (1..=size).for_each(|host| assert_eq!(members.etcdctl(host, "get late --print-value-only"), "kept"));
    let mut may_lose = faults.iter().filter(|(fault, host)| fault.set(&members, *host)).count() > 0;
    let is_green = site.run("status").code == Some(0);
    if is_green {
        (1..=size).for_each(|host| assert_eq!(members.etcdctl(host, "put green yes"), "OK"));
        (1..=size).for_each(|host| assert_eq!(members.etcdctl(host, "get green --print-value-only"), "yes"));
        members.assert_same_data();
    }

    let mut commands = 0;
    loop {
        let ran = site.run("repair --yes");
        commands += 1;
        if ran.code == Some(0) {
            break;
        }
        let advice = ran.stderr.split("Choose a step").nth(1).unwrap_or_default().to_owned();
        let before = faults.len();
        faults.retain(|(fault, host)| !(advice.contains(&format!("{}: ", node(*host))) && fault.end(&site, *host)));
        let choice = advice.split("choice: `etcd-ha ").nth(1).and_then(|rest| rest.split('`').next());
        assert!(commands < MAX_COMMANDS && (faults.len() < before || choice.is_some()), "{text}: {}", ran.report());
        if let Some(choice) = choice.filter(|_| faults.len() == before) {
            let restores = choice.starts_with("re") && !choice.starts_with("remove") && !choice.starts_with("replace");
            let ran = site.run_with(&format!("{choice} {}", if restores { "--yes-restore lab" } else { "" }));
            assert!(!matches!(ran.code, Some(2 | 4)), "{text}: {}", ran.report());
            (commands, may_lose) = (commands + 1, may_lose || choice.starts_with("restore"));
        }
    }
    let inventory = std::fs::read_to_string(site.path("lab.yaml")).unwrap();
    members.hosts.retain(|host| inventory.contains(&node(*host)));
    site.run("status").exits(0);
    members.assert_healthy();
    let value = |key: &str| members.etcdctl(members.hosts[0], &format!("get {key} --print-value-only"));
    assert!(may_lose || value("late") == "kept", "{text}: an acknowledged write is lost");
    // If half of the members have another value, only a person knows which is right.
    assert!(value("key") == "the-truth" || (text.contains("value-changed") && (size == 1 || commands > 1)), "{text}");
    let pids = || members.hosts.iter().map(|host| site.pid(*host)).collect::<Vec<_>>();
    let before = pids();
    site.run("repair --yes").exits(0).says(&["nothing to do"]);
    assert_eq!(pids(), before);
    if is_green { 0 } else { commands }
}

fn random_plays(rounds: usize, seed: u64) -> Vec<String> {
    let mut chance = StdRng::seed_from_u64(seed);
    let mut next = || {
        let size = [1, 3, 3, 5][chance.random_range(0..4)];
        let count = chance.random_range(1..=3);
        let fault = |_| format!("{}@{}", FAULTS[chance.random_range(0..FAULTS.len())].0, chance.random_range(1..=size));
        format!("{size}:{}", (0..count).map(fault).collect::<Vec<_>>().join("+"))
    };
    (0..rounds).map(|_| next()).collect()
}

pub fn what_repair_says_leads_to_a_healthy_cluster() {
    let number = |name| std::env::var(name).ok().map(|value| value.parse::<u64>().unwrap());
    let plays = match (std::env::var("ETCD_HA_REPAIR_PLAY"), number("ETCD_HA_REPAIR_ROUNDS")) {
        (Ok(plays), _) => plays.split(' ').map(str::to_owned).collect(),
        (_, Some(rounds)) => random_plays(rounds as usize, number("ETCD_HA_REPAIR_SEED").unwrap_or(1)),
        _ => PLAYS.map(str::to_owned).to_vec(),
    };
    let fails = |text: &&String| {
        let commands = catch_unwind(|| play(text)).ok();
        eprintln!(
            "{text}: {}",
            commands.map_or("FAILED".to_owned(), |count| format!("healthy after {count} commands"))
        );
        // A fault of these that has no effect would test nothing.
        commands.is_none_or(|count| count == 0 && PLAYS.contains(&text.as_str()))
    };
    let failed: Vec<&String> = plays.iter().filter(fails).collect();
    assert!(failed.is_empty(), "{} of {} failed: {failed:?}", failed.len(), plays.len());
}

pub fn repair_leaves_the_pending_changes_of_the_inventory_to_deploy() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    let pids = site.pids();
    site.write_settings("heartbeat-interval: 150");
    Data("rm -r member").set(&members, 3);
    site.run("repair --dry-run").exits(0).says(&["node03: the member has lost its data", "repair: rebuild the member"]);
    assert!(!site.lab.exec("node03", "test -e /var/lib/etcd/member").status.success());
    site.run("repair --yes").exits(0).is_healthy(3);
    assert_eq!(site.pids()[..2], pids[..2]);
    members.assert_variable("ETCD_HEARTBEAT_INTERVAL", None);
    members.assert_healthy();
}

pub fn previews_accept_a_stopped_member_without_data() {
    let site = Site::deployed();
    site.lab.read("node03", "systemctl stop etcd; rm -rf /var/lib/etcd/*");
    for words in ["repair --dry-run", "replace node03 --dry-run"] {
        site.run(words).exits(0).says(&["remove its member from the cluster", "add a member to the cluster"]);
    }
    let mut terminal = Terminal::open(&site, "etcd-ha repair -i lab.yaml");
    terminal.wait_for("Continue? [Y/n]", 1);
    terminal.press("y\n");
    let (code, screen) = terminal.end();
    assert_eq!(code, Some(0), "{screen}");
    Members::of(&site, 3).assert_healthy();
}

pub fn the_files_of_a_failed_join_block_no_command() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    // etcd creates its database, and then finds no peer.
    let rule = "uidrange $(id -u etcd)-$(id -u etcd) ipproto 6 dport 2380 blackhole";
    site.lab.read("node03", &format!("systemctl stop etcd; rm -rf /var/lib/etcd/*; ip rule add {rule}"));
    assert_ne!(site.run("replace node03 --health-timeout 10").code, Some(0));
    site.lab.read("node03", &format!("systemctl stop etcd; ip rule del {rule}; test -e /var/lib/etcd/member/snap/db"));
    site.run("deploy").exits(0).is_healthy(3);
    members.assert_healthy();
}

/// Measures the time to the first accepted write after the alarm CORRUPT: with `repair`, and with the same calls by hand.
pub fn benchmark() {
    let site = Site::up(3).with_release();
    site.write_settings("experimental-corrupt-check-time: 2s");
    site.run("deploy").exits(0);
    let members = Members::of(&site, 3);
    let etcdctl = members.etcdctl_line(1);
    let repair = || drop(site.run("repair --yes").exits(0));
    let by_hand = || {
        let hashes = format!("{etcdctl} endpoint hashkv --cluster");
        for (host, command) in [
            ("node01", hashes),
            ("node03", "systemctl stop etcd".to_owned()),
            ("node01", format!("{etcdctl} alarm disarm")),
        ] {
            site.lab.run(&["sh", host, &command]);
        }
    };
    for (name, work) in [("repair", &repair as &dyn Fn()), ("by hand", &by_hand)].into_iter().cycle().take(6) {
        members.etcdctl(1, "put key the-truth");
        Data("LC_ALL=C sed -i s/the-truth/a-mistake/g member/snap/db").set(&members, 3);
        eventually("etcd raises its alarm", Duration::from_secs(60), || {
            members.etcdctl(1, "alarm list").contains("CORRUPT")
        });
        let begun = Instant::now();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                site.lab.read("node01", &format!("until {etcdctl} put probe x; do sleep 0.05; done"));
                eprintln!("{name}: first write after {:.1} s", begun.elapsed().as_secs_f64());
            });
            work();
        });
        site.lab.read("node03", "systemctl start --no-block etcd");
        repair();
    }
}

pub fn a_join_over_a_slow_link_outlasts_the_health_timeout() {
    let site = Site::up(3);
    site.write_settings("snapshot-count: 50");
    site.run("deploy").exits(0);
    let members = Members::of(&site, 3);
    let etcdctl = members.etcdctl_line(1);
    let fill = format!(
        "for n in 1 2 3 4 5; do head -c 1000000 /dev/urandom | {etcdctl} put large/$n; done; \
         for n in $(seq 55); do {etcdctl} put small $n; done"
    );
    site.lab.read("node01", &fill);
    // After a restart, a leader lacks the log before its last raft snapshot, and has to send the database.
    site.run("restart").exits(0);
    site.lab.read("node03", "systemctl stop etcd; rm -r /var/lib/etcd/member");
    // The transfer takes at least 40 seconds.
    site.lab.run(&["rate", "node03", "1mbit"]);
    site.run("repair --yes --health-timeout 15 -o json").exits(0).says(&["receiving the leader's snapshot"]);
    site.lab.run(&["rate", "node03", "off"]);
    members.assert_healthy();
    members.assert_same_data();
}
