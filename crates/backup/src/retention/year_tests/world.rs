//! Three hosts that run the real backup job against the stand-ins of `tests/stand_ins.sh`. Sizes are in MiB.

use crate::catalog::Stored;
use etcd::snapshot::history::Break;
use etcd::snapshot::manifest::{Manifest, manifest_name};
use model::desired::{BackupJob, sha256};
use model::inventory::{Inventory, Place};
use model::scripts::BackupJobScript;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

pub const HOSTS: usize = 3;
pub const QUOTA: i64 = 8192;
const LEADER: usize = 1;
/// Names a commit of the repository whose job is tested instead of the present one.
const COMMIT_VARIABLE: &str = "ETCD_HA_YEAR_COMMIT";

pub struct World {
    root: tempfile::TempDir,
    pub inventory: Inventory,
    /// In seconds since the epoch.
    pub now: i64,
    pub round: u64,
    /// The round that a timer has started last.
    pub trigger: u64,
    pub cluster_id: u64,
    pub revision: i64,
    pub keys: u64,
    pub database: i64,
    pub dead_host: Option<usize>,
    /// The space that other files leave for the database and the backups.
    pub capacities: [i64; HOSTS],
}

fn parse_inventory(backup: &str) -> Inventory {
    let text = format!("{{ cluster: year, hosts: [192.0.2.1, 192.0.2.2, 192.0.2.3], backup: {{ {backup} }} }}");
    Inventory::parse(Path::new("year.yaml"), &text, None).unwrap()
}

/// The job's functions, and its main part.
fn read_job() -> (String, String) {
    let Ok(commit) = std::env::var(COMMIT_VARIABLE) else {
        let (main_part, functions) = BackupJobScript::DEFINITION.parts.split_last().unwrap();
        return (functions.concat(), (*main_part).to_owned());
    };
    let run = |script: String| {
        let output =
            Command::new("sh").args(["-ec", &script]).current_dir(env!("CARGO_MANIFEST_DIR")).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let functions = run(format!(
        "cd ../model/src; for file in host/enter.sh $(git ls-tree --name-only {commit} desired/backup_job/ | grep 'sh$'); do
           git show {commit}:./$file
         done"
    ));
    (functions, run(format!("git show {commit}:../model/src/desired/backup_job.sh")))
}

impl World {
    pub fn new() -> Self {
        let mut world = Self {
            root: tempfile::tempdir().unwrap(),
            inventory: parse_inventory(""),
            now: time::macros::datetime!(2020-01-01 00:00 UTC).unix_timestamp(),
            round: 0,
            trigger: 0,
            cluster_id: 1,
            revision: 10,
            keys: 1000,
            database: 40,
            dead_host: None,
            capacities: [100_000; HOSTS],
        };
        world.deploy("");
        world
    }

    fn home(&self, host: usize) -> PathBuf {
        self.root.path().join(format!("m{host}"))
    }

    /// Installs the job that these keys of the section `backup` give.
    pub fn deploy(&mut self, backup: &str) {
        self.inventory = parse_inventory(backup);
        let (functions, main_part) = read_job();
        for host in 0..HOSTS {
            let home = self.home(host);
            fs::create_dir_all(home.join("job")).unwrap();
            fs::create_dir_all(home.join("backups")).unwrap();
            let files = BackupJob::default().files(&self.inventory, &self.inventory.hosts[host]);
            let (inputs, _code) = files["run.sh"].split_once(&BackupJobScript::DEFINITION.code()).unwrap();
            let (world, home) = (self.root.path().display(), home.display());
            let paths = format!(
                "WORLD={world} MEMBER=m{host} JOB={home}/job FOLDER={home}/backups ACTIVE={home} DATABASE={home}/db WAL={home}
                 FENCE={home}/fence HISTORY={home}/history PKI_RECORD={home}/record\n"
            );
            let (definitions, work) = main_part.split_once("case ${1:-} in").unwrap();
            let stand_ins = include_str!("../../../tests/stand_ins.sh");
            let script = format!("{inputs}{paths}{functions}{definitions}{stand_ins}case ${{1:-}} in{work}");
            fs::write(format!("{home}/job/run.sh"), script).unwrap();
        }
    }

    pub fn live_hosts(&self) -> Vec<usize> {
        (0..HOSTS).filter(|host| self.dead_host != Some(*host)).collect()
    }

    /// Runs the job on all live hosts at once, and returns what each has printed.
    pub fn run_round(&mut self) -> String {
        self.round += 1;
        self.write_state();
        let start = |host: usize| {
            let mut shell = Command::new("sh");
            shell.arg(self.home(host).join("job/run.sh")).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
        };
        let jobs: Vec<_> = self.live_hosts().into_iter().map(start).collect();
        let outputs = jobs.into_iter().map(|job| job.wait_with_output().unwrap());
        outputs.map(|output| String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()).collect()
    }

    fn write_state(&self) {
        let Self { now, round, trigger, cluster_id, revision, keys, .. } = self;
        let live: Vec<String> = self.live_hosts().iter().map(|host| (host + 1).to_string()).collect();
        let leader = if self.dead_host == Some(LEADER) { 1 } else { LEADER + 1 };
        let state = format!(
            "NOW={now} ROUND={round} TRIGGER={trigger} CLUSTER_ID={cluster_id} REVISION={revision} KEYS={keys} \
             LEADER={leader} LIVE='{}'\n",
            live.join(" ")
        );
        fs::write(self.root.path().join("state"), state).unwrap();
        let leases = self.root.path().join("leases");
        if leases.exists() {
            fs::remove_dir_all(&leases).unwrap();
        }
        fs::create_dir(leases).unwrap();
        // A snapshot ends with the SHA-256 of the rest.
        let mut database = vec![b'x'; usize::try_from(self.database).unwrap() - 32];
        database.extend(data_encoding::HEXLOWER.decode(sha256(&database).as_bytes()).unwrap());
        for host in 0..HOSTS {
            let home = self.home(host);
            let options = format!("HA_CLUSTER_ID={cluster_id:x}\nETCD_QUOTA_BACKEND_BYTES={}\n", QUOTA << 20);
            fs::write(home.join("etcd.conf"), options).unwrap();
            fs::write(home.join("db"), &database).unwrap();
            fs::write(home.join("disk"), format!("{} {}\n", self.capacities[host], host + 1)).unwrap();
        }
    }

    /// The host's backups, the newest first, as a controller would list them.
    pub fn list_backups(&self, host: usize) -> Vec<Stored> {
        let folder = self.home(host).join("backups");
        let mut backups = Vec::new();
        for entry in fs::read_dir(&folder).unwrap() {
            let file = entry.unwrap().file_name().into_string().unwrap();
            if Path::new(&file).extension().is_none_or(|extension| extension != "db") {
                continue;
            }
            let name = manifest_name(&file);
            let mut manifest = Manifest::parse("", &name, &fs::read(folder.join(&name)).unwrap()).unwrap().unwrap();
            for (mark, kind) in [("before-fall", Break::Keys), ("before-break", Break::Unknown)] {
                if self.has_mark(host, &file, mark) {
                    manifest.before_break = Some(kind);
                }
            }
            let (place, size) = (Place::Folder(folder.clone()), manifest.size);
            backups.push(Stored { place, file, size, manifest: Some(manifest), newer: None });
        }
        backups.sort_by(|one, other| other.file.cmp(&one.file));
        backups
    }

    pub fn has_mark(&self, host: usize, file: &str, mark: &str) -> bool {
        self.home(host).join(format!("backups/.{file}.{mark}")).exists()
    }

    pub fn free_space(&self, host: usize, backups: &[Stored]) -> i64 {
        let of_backups: u64 = backups.iter().map(|backup| backup.size >> 20).sum();
        self.capacities[host] - self.database - i64::try_from(of_backups).unwrap()
    }
}
