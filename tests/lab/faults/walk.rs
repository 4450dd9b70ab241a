//! Runs the cases of one scene on one site, and restores the initial state after each.

use super::data::{Case, Row, Scene, Step, Thing, catalogue};
use super::results::{Result, store};
use crate::PARTS;
use crate::members::{Members, node};
use crate::site::{Ran, Site, differences};
use crate::versions::{late_3_5, minor_before};
use common::testing::is_timed;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

const HOSTS: usize = 3;

/// How long a cluster may take to recover after the fault is undone.
const RECOVERY: Duration = Duration::from_secs(60);

/// Everything that a command could change.
#[derive(Clone, PartialEq, Eq)]
struct State {
    /// The files and the etcd process of each host. `None` for a host that is off.
    hosts: Vec<Option<(String, u32)>>,
    pki: String,
    operator_files: String,
}

/// The content of a cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Content {
    members: String,
    /// The digest of all keys and values, from each member.
    keys: String,
}

struct Walk {
    site: Site,
    scene: Scene,
    /// The initial state of the hosts.
    begun: State,
    content: Option<Content>,
    /// The state after the last command.
    seen: Option<State>,
    failures: Vec<String>,
}

/// Runs one of the [`PARTS`] of the scene's cases.
pub fn walk(scene: Scene, part: usize) {
    let kinds = catalogue();
    let site = match scene {
        Scene::Fresh => Site::up(HOSTS),
        Scene::Cluster => Site::deployed(),
        Scene::Outdated => Site::deployed_with("3.5.16"),
    };
    let content = (scene != Scene::Fresh).then(|| {
        let members = Members::of(&site, HOSTS);
        for key in 1..=20 {
            members.etcdctl(1, &format!("put kept/{key} value-{key}"));
        }
        members.assert_healthy();
        content(&site).expect("the cluster is healthy")
    });
    let begun = State::read(&site);
    for name in OPERATORS {
        copy(&site, name, &format!("kept/{name}"));
    }
    let mut walk = Walk { site, scene, begun, content, seen: None, failures: Vec::new() };
    let mut results = BTreeMap::new();
    let cases = kinds.iter().flat_map(|kind| &kind.rows).flat_map(|row| row.cases.iter().map(move |case| (row, case)));
    let cases = cases.filter(|(_, case)| case.scene == scene).skip(part).step_by(PARTS);
    for (row, case) in cases.filter(|(_, case)| selected(&case.id)) {
        let failed = walk.failures.len();
        let result = walk.case(row, case);
        let restored = walk.restore(case);
        let failed = walk.failures.len() - failed;
        eprintln!("{}: exit {:?}, {:.1} s, {failed} failures: {}", case.id, result.exit, result.seconds, result.said);
        results.insert(case.id.clone(), result);
        if !restored && scene != Scene::Fresh {
            walk.failures.push(format!("{}: skipped the following cases", case.id));
            break;
        }
    }
    store(scene, part, results, selected(""));
    assert!(walk.failures.is_empty(), "{} failures\n{}", walk.failures.len(), walk.failures.join("\n\n"));
}

/// Whether to run this case. `ETCD_HA_LAB_FAULTS=I01,S` selects cases by the beginning of their IDs.
fn selected(id: &str) -> bool {
    let only = std::env::var("ETCD_HA_LAB_FAULTS").unwrap_or_default();
    only.is_empty() || only.split(',').any(|begin| id.starts_with(begin))
}

/// The files in the operator's folder that are restored after each case.
const OPERATORS: [&str; 3] = ["lab.yaml", "known_hosts", "lab.pki"];

fn copy(site: &Site, from: &str, to: &str) {
    let script = format!("mkdir -p kept; rm -rf {to}; [ ! -e {from} ] || cp -a {from} {to}");
    here(site, &script).unwrap();
}

fn here(site: &Site, script: &str) -> std::result::Result<String, String> {
    let mut command = Command::new("sh");
    command.args(["-ec", script]).current_dir(site.path("")).stdin(Stdio::null());
    let output = command.output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(format!("{script}: {}", text(&output.stderr))) }
}

/// Whether any of these steps changes a host.
fn on_hosts(steps: &[Step]) -> bool {
    steps.iter().any(|step| !matches!(step, Step::Here(_) | Step::Inventory(_)))
}

impl State {
    fn read(site: &Site) -> Self {
        Self { hosts: Self::of_hosts(site), ..Self::of_controller(site) }
    }

    fn of_hosts(site: &Site) -> Vec<Option<(String, u32)>> {
        // In parallel, because each host takes several processes.
        thread::scope(|scope| {
            let readers: Vec<_> = (1..=HOSTS).map(|host| scope.spawn(move || read_host(site, host))).collect();
            readers.into_iter().map(|reader| reader.join().unwrap()).collect()
        })
    }

    fn of_controller(site: &Site) -> Self {
        let all =
            "find $0 -type f -exec sha256sum {} + 2>/dev/null | sort; find $0 -printf '%p %M %u\\n' 2>/dev/null | sort";
        Self {
            hosts: Vec::new(),
            pki: here(site, &all.replace("$0", "lab.pki")).unwrap(),
            operator_files: here(site, &all.replace("$0", "lab.yaml known_hosts")).unwrap(),
        }
    }

    fn pids(&self) -> Vec<Option<u32>> {
        self.hosts.iter().map(|host| host.as_ref().map(|(_, pid)| *pid)).collect()
    }

    /// The files on the hosts without their modification times.
    fn shape(&self) -> Vec<Option<String>> {
        let without_time = |line: &str| {
            let mut words: Vec<&str> = line.split(' ').collect();
            if words.len() > 4 {
                words.remove(4);
            }
            words.join(" ") + "\n"
        };
        // Backup files of passwd and similar tools.
        let counts = |line: &&str| !line.starts_with("/etc/") || !line.contains("- ");
        let shape = |(files, _): &(String, u32)| files.lines().filter(counts).map(without_time).collect::<String>();
        self.hosts.iter().map(|host| host.as_ref().map(shape)).collect()
    }
}

fn read_host(site: &Site, host: usize) -> Option<(String, u32)> {
    let script = format!(
        "{}; find /etc/etcd /etc/systemd/system -type f -exec sha256sum {{}} + 2>/dev/null | sort; \
         systemctl show etcd -p MainPID --value",
        crate::site::MANIFEST
    );
    let output = site.lab.exec(&node(host), &script);
    let text = String::from_utf8_lossy(&output.stdout).trim_end().to_owned();
    let (files, pid) = text.rsplit_once('\n')?;
    output.status.success().then(|| (files.to_owned(), pid.parse().unwrap()))
}

/// The members and keys, or `None` if a member does not answer.
fn content(site: &Site) -> Option<Content> {
    let members = Members::of(site, HOSTS);
    let each: String = (1..=HOSTS)
        .map(|host| {
            let etcdctl = members.etcdctl_line(host);
            format!("{etcdctl} --command-timeout=2s get '' --from-key | sha256sum\n")
        })
        .collect();
    let script = format!("set -e; {} --command-timeout=2s member list\n{each}", members.etcdctl_line(1));
    let output = site.lab.exec("node01", &script);
    if !output.status.success() {
        return None;
    }
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let (keys, members) = text.lines().partition::<Vec<_>, _>(|line| line.ends_with("  -"));
    Some(Content { members: members.join("\n"), keys: keys.join("\n") })
}

impl Walk {
    fn fail(&mut self, case: &Case, what: &str) {
        self.failures.push(format!("{}: {what}", case.id));
    }

    /// Creates the fault, runs the command, compares the states, and undoes the fault.
    fn case(&mut self, row: &Row, case: &Case) -> Result {
        if let Err(error) = self.steps(&case.set) {
            self.fail(case, &format!("cannot create the fault: {error}"));
        }
        let mut before = State::of_controller(&self.site);
        // Reading the hosts takes as long as most commands. On new hosts, the state is still that after the last case.
        before.hosts = if self.scene == Scene::Fresh && !on_hosts(&case.set) {
            self.begun.hosts.clone()
        } else {
            State::of_hosts(&self.site)
        };
        let ran = self.run(&case.command, case.within);
        let after = State::read(&self.site);
        self.judge(row, case, &ran);
        self.compare(case, &before, &after);
        self.seen = Some(after);
        if let Err(error) = self.steps(&case.heal) {
            self.fail(case, &format!("cannot undo the fault: {error}"));
        }
        let said = case.says.first().map(|words| ran.line_with(&self.expand(words))).unwrap_or_default();
        Result { exit: ran.code, said: self.normalize(&said), seconds: ran.took.as_secs_f64() }
    }

    fn judge(&mut self, row: &Row, case: &Case, ran: &Ran) {
        let mut wrong = Vec::new();
        if ran.code != Some(case.exit) {
            wrong.push(format!("exit code {:?} instead of {}", ran.code, case.exit));
        }
        for words in &case.says {
            let words = self.expand(words);
            if !ran.contains(&words) {
                wrong.push(format!("expected {words:?}"));
            }
        }
        for words in &case.never_says {
            let words = self.expand(words);
            if ran.contains(&words) {
                wrong.push(format!("unexpected {words:?}"));
            }
        }
        if is_timed() && ran.took > Duration::from_secs(case.within) {
            wrong.push(format!("it took longer than {} s", case.within));
        }
        if !wrong.is_empty() {
            let fault = row.fault_of(case);
            self.fail(case, &format!("{fault}: {}\n{}", wrong.join("; "), ran.report()));
        }
    }

    fn compare(&mut self, case: &Case, before: &State, after: &State) {
        let mut touched = String::new();
        for thing in &case.untouched {
            let differ: Vec<String> = match thing {
                Thing::Files => before
                    .hosts
                    .iter()
                    .zip(&after.hosts)
                    .zip(1..)
                    .filter_map(|((before, after), host)| {
                        let files = |host: &Option<(String, u32)>| {
                            host.as_ref().map_or("off\n".to_owned(), |(files, _)| files.clone())
                        };
                        differences(&files(before), &files(after)).map(|what| format!("{}: {what}", node(host)))
                    })
                    .collect(),
                Thing::Pids => {
                    differences(&format!("{:?}", before.pids()), &format!("{:?}", after.pids())).into_iter().collect()
                }
                Thing::Pki => differences(&before.pki, &after.pki).into_iter().collect(),
                Thing::OperatorFiles => {
                    differences(&before.operator_files, &after.operator_files).into_iter().collect()
                }
            };
            for what in differ {
                touched += &format!("{thing:?} changed. {what}\n");
            }
        }
        if !touched.is_empty() {
            self.fail(case, &touched);
        }
    }

    /// Restores the operator's files, runs the next command if there is one, and checks that the initial state is
    /// restored.
    fn restore(&mut self, case: &Case) -> bool {
        for name in OPERATORS {
            copy(&self.site, &format!("kept/{name}"), name);
        }
        if let Some(then) = &case.then {
            let before = State::read(&self.site).pids();
            let ran = self.run(&then.command, 60);
            let wrong: Vec<_> = then.says.iter().filter(|words| !ran.contains(&self.expand(words))).collect();
            if ran.code != Some(0) || !wrong.is_empty() {
                self.fail(case, &format!("then: expected exit code 0 and {wrong:?}\n{}", ran.report()));
            }
            let after = State::read(&self.site).pids();
            let touched = |(host, (before, after)): (usize, (Option<u32>, Option<u32>))| {
                (before != after).then(|| node(host + 1))
            };
            let touched: BTreeSet<String> = before.into_iter().zip(after).enumerate().filter_map(touched).collect();
            if touched != then.restarts {
                self.fail(
                    case,
                    &format!("then: restarted {touched:?}, expected {:?}\n{}", then.restarts, ran.report()),
                );
            }
        }
        match self.scene {
            Scene::Fresh => {
                let seen =
                    self.seen.take().filter(|_| !on_hosts(&case.set) && !on_hosts(&case.heal) && case.then.is_none());
                let state = seen.unwrap_or_else(|| State::read(&self.site));
                // The next case is compared with this state.
                let begun = std::mem::replace(&mut self.begun, state).shape();
                let mut same = true;
                for (host, (before, after)) in begun.into_iter().zip(self.begun.shape()).enumerate() {
                    if let Some(what) = differences(&before.unwrap_or_default(), &after.unwrap_or_default()) {
                        self.fail(case, &format!("{} is not restored. {what}", node(host + 1)));
                        same = false;
                    }
                }
                same
            }
            Scene::Cluster | Scene::Outdated => self.wait_for_recovery(case),
        }
    }

    /// Waits until all members answer and have the initial members and keys, and checks that a plan has no changes.
    fn wait_for_recovery(&mut self, case: &Case) -> bool {
        let begun = Instant::now();
        loop {
            let now = content(&self.site);
            if now == self.content {
                break;
            }
            if begun.elapsed() > RECOVERY {
                self.fail(case, &format!("afterwards, members and keys are {now:?}\ninstead of {:?}", self.content));
                return false;
            }
            thread::sleep(Duration::from_millis(100));
        }
        if !on_hosts(&case.set) && case.then.is_none() {
            return true;
        }
        let plan = self.run("plan --detailed-exitcode", 60);
        if plan.code != Some(0) {
            self.fail(case, &format!("afterwards the hosts are not as the inventory says\n{}", plan.report()));
        }
        plan.code == Some(0)
    }

    fn run(&self, words: &str, limit: u64) -> Ran {
        let words = if words.contains("-i ") { words.to_owned() } else { format!("{words} -i lab.yaml") };
        let inner = self.site.command(&words);
        let mut command = Command::new("timeout");
        command.args(["-s", "KILL", &(limit + 60).to_string()]).arg(inner.get_program()).args(inner.get_args());
        command.current_dir(self.site.path("")).env_clear().stdin(Stdio::null());
        command.envs(inner.get_envs().filter_map(|(name, value)| Some((name, value?))));
        let begun = Instant::now();
        let output = command.output().unwrap();
        Ran::new(&words, &output, begun.elapsed())
    }

    fn steps(&self, steps: &[Step]) -> std::result::Result<(), String> {
        for step in steps {
            let on = |hosts: &[usize], script: &str| {
                for &host in hosts {
                    let output = self.site.lab.exec(&node(host), &format!("set -e; {}", self.expand(script)));
                    if !output.status.success() {
                        return Err(format!("{}: {script}: {}", node(host), String::from_utf8_lossy(&output.stderr)));
                    }
                }
                Ok(())
            };
            match step {
                Step::Node01(script) => on(&[1], script)?,
                Step::Node02(script) => on(&[2], script)?,
                Step::Node03(script) => on(&[3], script)?,
                Step::All(script) => on(&[1, 2, 3], script)?,
                Step::Lab(verb) => {
                    let output = self.site.lab.command().args(verb.split(' ')).output().unwrap();
                    if !output.status.success() {
                        return Err(format!("lab {verb}: {}", String::from_utf8_lossy(&output.stderr)));
                    }
                }
                Step::Here(script) => drop(here(&self.site, &self.expand(script))?),
                Step::Inventory(edit) => {
                    let text = fs::read_to_string(self.site.path("lab.yaml")).unwrap();
                    let (from, to) = (self.expand(&edit.from), self.expand(&edit.to));
                    if !text.contains(&from) {
                        return Err(format!("{from:?} is not in the inventory:\n{text}"));
                    }
                    self.site.write_file("lab.yaml", &text.replace(&from, &to));
                }
            }
        }
        Ok(())
    }

    /// Replaces placeholders for addresses and versions, which differ between labs.
    fn expand(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for host in 1..=HOSTS {
            text = text.replace(&format!("$IP{host}"), &self.site.lab.address(host));
        }
        text = text.replace("$NETWORK", self.site.lab.address(1).rsplit_once('.').unwrap().0);
        if text.contains("$NEWEST") {
            text = text.replace("$NEWEST", &late_3_5());
        }
        text.replace("$OLD", &minor_before(&self.site.version)).replace("$VERSION", &self.site.version)
    }

    /// Removes what differs between labs and runs.
    fn normalize(&self, said: &str) -> String {
        let mut said = said.to_owned();
        for folder in [self.site.path(""), self.site.lab.folder()] {
            said = said.replace(&format!("{}/", folder.display().to_string().trim_end_matches('/')), "");
        }
        let network = self.site.lab.address(1).rsplit_once('.').unwrap().0.to_owned();
        super::table::normalize(&said.replace(&format!("{network}."), "10.19.0."))
    }
}
