//! Breaks a cluster that something else has set up, before or after `adopt`. The user then does only what the program says.
//!
//! `ETCD_HA_RESCUES=N` plays that many random combinations of `ETCD_HA_RESCUES_SEED`, and `ETCD_HA_RESCUES_PLAY` those that it lists.

use super::user::User;
use super::{MAX_COMMANDS, play_all};
use crate::adoption::{adopt_from, existing, inventory};
use crate::fixture::releases;
use crate::members::node;
use crate::repair::{FAULTS, Fault, raise_alarm_with};
use crate::site::{Site, shell};
use crate::versions::{at_hand, default_version};
use etcd_client::AlarmType;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use semver::Version;

const PLAYS: [&str; 3] = [
    "kubespray,not-adopted,key,yes,explain,quorum-lost@1",
    "cfssl,not-adopted,no-key,terminal,repair,certificates-expired@1",
    "debian,adopted,no-key,dry-run,repair,data-gone@2",
];

/// The values of each word of a combination.
const DIMENSIONS: [&[&str]; 5] = [
    &["cfssl", "debian", "kubespray", "yaml"],
    &["not-adopted", "adopted"],
    &["key", "no-key"],
    &["yes", "terminal", "dry-run"],
    &["repair", "explain"],
];

/// The faults beside those of `repair`.
const FURTHER: [&str; 7] = [
    "all-stopped",
    "quorum-lost",
    "all-data-lost",
    "all-databases-cut",
    "added-again",
    "added-again-as-learner",
    "stray-program",
];

/// The faults after which only a snapshot from before helps.
const TOTAL_LOSSES: [&str; 2] = ["all-data-lost", "all-databases-cut"];

/// Where a layout has its member.
pub struct Layout {
    name: &'static str,
    unit: &'static str,
    data: &'static str,
    program: &'static str,
    /// The file for a line with a wrong option, and that line.
    options: (&'static str, &'static str),
    /// The member's certificates, for a shell.
    certificates: &'static str,
}

pub const LAYOUTS: [Layout; 4] = [
    Layout {
        name: "cfssl",
        unit: "etcd",
        data: "/app/allblue/etcddata",
        program: "/app/allblue/etcd/*/etcd",
        options: ("/app/allblue/etcd/etcd.conf", "ETCD_HEARTBEAT_INTERVAL=abc"),
        certificates: "/app/allblue/etcd/ssl/server.pem /app/allblue/etcd/ssl/peer.pem",
    },
    Layout {
        name: "debian",
        unit: "etcd",
        data: "/var/lib/etcd/default",
        program: "/usr/bin/etcd",
        options: ("/etc/default/etcd", "ETCD_HEARTBEAT_INTERVAL=abc"),
        certificates: "",
    },
    Layout {
        name: "kubespray",
        unit: "etcd",
        data: "/var/lib/etcd",
        program: "/usr/local/bin/etcd",
        options: ("/etc/etcd.env", "ETCD_HEARTBEAT_INTERVAL=abc"),
        certificates: "/etc/ssl/etcd/ssl/member-*[0-9].pem",
    },
    Layout {
        name: "yaml",
        unit: "k8s-etcd",
        data: "/data/etcd",
        program: "/usr/bin/etcd",
        options: ("/etc/etcd/etcd.conf", "heartbeat-interval: abc"),
        certificates: "/etc/etcd/server.pem /etc/etcd/peer.pem",
    },
];

impl Layout {
    /// A script for a member of ours, with this layout's unit and data folder.
    fn translated(&self, script: &str) -> String {
        let script = script
            .replace("/var/lib/etcd", self.data)
            // A takeover leaves it to the user to move a drop-in from elsewhere.
            .replace("/run/systemd/system", "/etc/systemd/system")
            .replace(",uid=etcd", ",uid=$OWNER")
            .replace("etcd.service", &format!("{}.service", self.unit));
        let is_of_unit = |part: &str| part.contains("systemctl") && part.ends_with(" etcd");
        let part = |part: &str| {
            if is_of_unit(part) { format!("{}{}", &part[..part.len() - 4], self.unit) } else { part.to_owned() }
        };
        let parts: Vec<String> = script.split(';').map(part).collect();
        // The name in the member list may not be the host's.
        let script = parts.join(";").replace("grep \", $(hostname),\"", "grep \"//$ADDRESS:2380\"");
        format!("CTL=/root/ctl OWNER=$(stat -c %u {}/member); {script}", self.data)
    }

    fn run(&self, site: &Site, host: usize, script: &str) {
        site.lab.exec(&node(host), &format!("ADDRESS={}; {}", site.lab.address(host), self.translated(script)));
    }

    fn while_stopped(&self, site: &Site, host: usize, script: &str) {
        self.run(
            site,
            host,
            &format!(
                "systemctl stop etcd; cd /var/lib/etcd; {script}; chown -R $OWNER .; systemctl start --no-block etcd"
            ),
        );
    }

    /// Lets the certificates of all members expire. Clients keep valid ones.
    pub fn expire(&self, site: &Site) {
        for host in (1..=3).map(node) {
            let disk = site.lab.folder().join(&host).join("m");
            for path in site.lab.read(&host, &format!("echo {}", self.certificates)).split(' ') {
                let ca = if self.name == "yaml" && path.ends_with("peer.pem") { "peer-ca" } else { "ca" };
                // A request needs a signature, but not that of the certificate's key.
                let sign = format!(
                    "set -e; old='{}{path}'; openssl x509 -in $old -pubkey -noout >public.tmp
                    openssl x509 -x509toreq -in $old -signkey ca-key.pem -copy_extensions copy -out request.tmp
                    openssl x509 -req -in request.tmp -force_pubkey public.tmp -CA {ca}.pem -CAkey {ca}-key.pem -days -1 -copy_extensions copy",
                    disk.display()
                );
                site.lab
                    .read(&host, &format!("cat >{path} <<'END'\n{}END\n", shell(&site.path("given/issued"), &sign)));
            }
        }
    }

    fn set(&self, site: &Site, fault: &str, host: usize) {
        let (Self { program, options: (file, line), certificates, .. }, run) =
            (self, |script: &str| self.run(site, host, script));
        let no_unit = "systemctl disable -q --now etcd; rm -rf /etc/systemd/system/etcd.service* /lib/systemd/system/etcd.service";
        let add = |flag: &str, at: usize| {
            let scheme = if self.name == "debian" { "http" } else { "https" };
            let asked = if at == host { host % 3 + 1 } else { host };
            self.run(
                site,
                asked,
                &format!("sleep 6; $CTL member add other {flag} --peer-urls {scheme}://{}:2380", site.lab.address(at)),
            );
        };
        match fault {
            "unit-deleted" => run(&format!("{no_unit}; systemctl daemon-reload")),
            "release-deleted" => run(&format!("systemctl stop etcd; rm {program}; systemctl start --no-block etcd")),
            "certificates-deleted" => run(&format!("rm {certificates}; systemctl restart --no-block etcd")),
            "certificates-expired" => self.expire(site),
            "option-appended" => run(&format!("echo '{line}' >>{file}; systemctl restart --no-block etcd")),
            "host-wiped" => run(&format!(
                "{no_unit}; dpkg -P etcd-server; rm -rf /var/lib/etcd {program} {file} /app/allblue /etc/etcd /etc/ssl/etcd; systemctl daemon-reload"
            )),
            "restored-by-hand" => self.while_stopped(site, host, "/root/.ctl/etcdctl snapshot restore --skip-hash-check member/snap/db --data-dir /root/r; rm -r member; mv /root/r/member ."),
            "alarm-nospace" => raise_alarm_with(site, "given", host, AlarmType::Nospace),
            "alarm-corrupt" => raise_alarm_with(site, "given", host, AlarmType::Corrupt),
            "learner-added" => add("--learner", 6),
            "voter-added" => add("", 6),
            "added-again" | "added-again-as-learner" => {
                let id = format!("$($CTL member list | grep //{}:2380 | cut -d, -f1)", site.lab.address(host));
                run("systemctl stop etcd");
                self.run(site, host % 3 + 1, &format!("sleep 6; $CTL member remove {id}"));
                add(if fault == "added-again" { "" } else { "--learner" }, host);
                run("systemctl start --no-block etcd");
                let list = site.lab.read(&node(host % 3 + 1), "/root/ctl member list");
                assert!(list.contains("unstarted"), "{list}");
            }
            "stray-program" => {
                let runs = running_version(site, host);
                let stray = at_hand().into_iter().rfind(|other| other.minor.abs_diff(runs.minor) == 1).unwrap();
                let disk = site.lab.folder().join(node(host)).join("m");
                let unpack = format!("tar -xzOf v{stray}/*.tar.gz --wildcards '*/etcd' >'{}/root/stray'", disk.display());
                shell(&releases(), &unpack);
                run(&format!("systemctl stop etcd; cp /root/stray {program}; echo '{line}' >>{file}; systemctl start --no-block etcd"));
            }
            "all-databases-cut" => {
                self.set(site, "all-stopped", host);
                (1..=3).for_each(|host| self.while_stopped(site, host, "truncate -s 8192 member/snap/db"));
            }
            "all-stopped" => (1..=3).for_each(|host| self.run(site, host, "systemctl stop etcd")),
            "quorum-lost" | "all-data-lost" => {
                let hosts: Vec<usize> = (1..=3).filter(|other| *other != host || fault == "all-data-lost").collect();
                hosts.iter().for_each(|host| self.run(site, *host, "systemctl stop etcd"));
                hosts.iter().for_each(|host| self.run(site, *host, "rm -r /var/lib/etcd/member"));
            }
            _ => match known(fault) {
                Some(Fault::Script(script) | Fault::Outside(script, _)) => run(script),
                Some(Fault::Data(script)) => self.while_stopped(site, host, script),
                Some(Fault::Lab(verb, _)) => _ = site.lab.command().args([*verb, &node(host)]).output(),
                _ => panic!("`{fault}` is no fault of such a cluster"),
            },
        }
    }

    /// Ends the fault, if that takes a person.
    fn end(&self, site: &Site, fault: &str, host: usize) -> bool {
        match known(fault) {
            Some(Fault::Outside(_, script)) => self.run(site, host, script),
            fault => return fault.is_some_and(|fault| fault.end(site, host)),
        }
        true
    }
}

/// The version that the host's member tells a client.
fn running_version(site: &Site, host: usize) -> Version {
    let status = site.lab.read(&node(host), "/root/ctl endpoint status");
    status.split(", ").nth(2).unwrap().parse().unwrap()
}

fn known(fault: &str) -> Option<&'static Fault> {
    static ALL: [(&str, Fault); FAULTS.len()] = FAULTS;
    ALL.iter().find(|(name, _)| *name == fault).map(|(_, fault)| fault)
}

fn can_exist(words: &[&str]) -> bool {
    let [layout, _, key, _, _, fault, _] = words[..] else { panic!("{words:?} is not of the form `{}`", PLAYS[0]) };
    // The two others have no CA key on their hosts, and their alarms take a call without TLS or with a password.
    let has_key = ["cfssl", "kubespray"].contains(&layout);
    (has_key || (key == "no-key" && !fault.starts_with("alarm")))
        && (layout != "debian" || !fault.starts_with("certificates"))
}

/// Returns the number of commands that it took until the cluster was healthy.
fn play(text: &str) -> usize {
    let words: Vec<&str> = text.split([',', '@']).collect();
    assert!(can_exist(&words), "{text}");
    let [name, origin, key, style, adviser, fault, host] = words[..] else { unreachable!() };
    let (layout, host) = (LAYOUTS.iter().find(|layout| layout.name == name).unwrap(), host.parse::<usize>().unwrap());
    let site = existing(Site::up(3), name, (name != "debian").then(default_version).as_deref());
    let flags = match (name, key) {
        ("yaml", _) => "--etcd-password-file given/password",
        (_, "key") => "--take-ca-key",
        _ => "",
    };
    site.lab.read("node01", "/root/ctl put key the-truth");
    if origin == "adopted" {
        adopt_from(&site, host, flags);
        site.run("backup").exits(0);
    } else if TOTAL_LOSSES.contains(&fault) {
        site.lab.read("node01", "/root/ctl snapshot save /root/own.db");
        std::fs::copy(site.lab.folder().join("node01/m/root/own.db"), site.path("given/own.db")).unwrap();
        // With all logs gone, the user's own copy is the only source. Otherwise, that on the host is the base for a log.
        if fault == "all-data-lost" {
            site.lab.read("node01", "rm /root/own.db");
        }
    }
    let version = running_version(&site, 1);
    site.lab.read("node01", "/root/ctl put late kept");
    // A linearizable read waits until the member has it, so that any survivor does.
    (1..=3).for_each(|host| assert_eq!(site.lab.read(&node(host), "/root/ctl get late --print-value-only"), "kept"));
    layout.set(&site, fault, host);
    let mut user = User::new(&site, style, adviser);
    if origin == "not-adopted" {
        // A host that does not answer, or has no trace of the cluster, cannot show the way.
        let is_blank = ["power-off", "cable-pulled", "host-wiped", "restored-by-hand"].contains(&fault);
        adopt_from(&site, if is_blank { host % 3 + 1 } else { host }, flags);
        if fault == "all-data-lost" {
            let advice = site.run(adviser).exits(3).report().split_whitespace().collect::<Vec<_>>().join(" ");
            assert!(advice.contains("etcd-ha restore -i lab.yaml FILE --take-over"), "{advice}");
            let ran = site.run("restore given/own.db --take-over --yes-restore lab").exits(0);
            user.commands.push(format!("restore given/own.db\n{}", ran.report()));
        } else if !TOTAL_LOSSES.contains(&fault) {
            site.run("backup").exits(0);
        }
    }
    let member = if name == "kubespray" { format!("etcd{host}") } else { node(host) };
    let mut is_outside = true;
    while let Some(advice) = user.advice() {
        if is_outside && advice.names(&member) && layout.end(&site, fault, host) {
            is_outside = false;
            user.wait_for_hosts();
        } else {
            user.follow(&advice);
        }
        let shown = || site.run("status").report() + &site.run("explain").report();
        assert!(user.commands.len() <= MAX_COMMANDS, "not healthy after {:#?}\n{}", user.commands, shown());
    }
    let hosts: Vec<usize> =
        (1..=3).filter(|host| inventory(&site).contains(&format!(" address: {}\n", site.lab.address(*host)))).collect();
    let check = |user: &User<'_>| {
        for host in &hosts {
            let value = |key: &str| match user.has_run("certs rotate-ca") {
                true => site
                    .run_with(&format!("etcdctl -i lab.yaml get {key} --print-value-only"))
                    .exits(0)
                    .stdout
                    .trim()
                    .to_owned(),
                false => site.lab.read(&node(*host), &format!("/root/ctl get {key} --print-value-only")),
            };
            assert!(user.has_run("restore") || value("late") == "kept", "an acknowledged write is lost");
            assert_eq!(value("key"), "the-truth");
            assert!(
                user.has_run("certs rotate-ca") || running_version(&site, *host) == version,
                "the version has changed"
            );
        }
    };
    check(&user);
    assert!(hosts.len() == 3 || fault == "member-removed" || user.has_run("remove"), "{}", inventory(&site));
    user.finish("deploy --take-over --allow-outage");
    check(&user);
    user.commands.len()
}

fn random_plays(rounds: usize, seed: u64) -> Vec<String> {
    let mut chance = StdRng::seed_from_u64(seed);
    let of_repair = FAULTS.iter().filter(|(_, fault)| !matches!(fault, Fault::Killed(..))).map(|(name, _)| *name);
    // That fault changes the revocation list of a member that etcd-ha has set up.
    let faults: Vec<&str> = of_repair.filter(|name| *name != "peer-revoked").chain(FURTHER).collect();
    let mut next = || {
        let words = DIMENSIONS.map(|values| values[chance.random_range(0..values.len())]).join(",");
        format!("{words},{}@{}", faults[chance.random_range(0..faults.len())], chance.random_range(1..=3))
    };
    std::iter::repeat_with(&mut next)
        .filter(|text| can_exist(&text.split([',', '@']).collect::<Vec<_>>()))
        .take(rounds)
        .collect()
}

pub fn the_advice_rescues_a_cluster_that_something_else_set_up() {
    play_all("RESCUES", &PLAYS, random_plays, play);
}

pub fn the_advice_rescues_such_a_cluster_after_the_loss_of_a_host() {
    play("yaml,not-adopted,no-key,yes,explain,power-off@3");
    play("kubespray,adopted,no-key,yes,explain,host-wiped@2");
}

pub fn the_advice_rescues_such_a_cluster_without_a_readable_database() {
    play("kubespray,not-adopted,no-key,yes,explain,all-databases-cut@1");
}

pub fn the_advice_rescues_such_a_cluster_from_work_that_was_begun_by_hand() {
    play("kubespray,not-adopted,no-key,dry-run,explain,added-again@3");
    play("yaml,not-adopted,no-key,terminal,repair,stray-program@1");
}
