//! Runs the commands of the job files in `examples/team`, each job from an empty home and a fresh checkout.

use crate::fixture::{release_url, releases};
use crate::members::{Members, node};
use crate::s3::{S3, SECRET};
use crate::site::{Ran, Site, files_below, shell};
use serde_json::Value;
use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Instant;

const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/team");
/// The secrets that `docs/ci.md` gives to every environment.
const PLAN_SECRETS: [&str; 3] = ["SSH_KEY", "ETCD_PASSWORD", "MEMBER_S3_CREDENTIALS"];
/// The secrets that only jobs on the main branch get.
const PROTECTED_SECRETS: [&str; 3] = ["AGE_KEY", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];

pub fn the_jobs_for_github_manage_staging() {
    play_jobs("staging", read_github_job);
}

pub fn the_jobs_for_gitlab_manage_production() {
    play_jobs("production", read_gitlab_job);
}

/// A shell script, and the names of the secrets that it gets.
struct Job {
    script: String,
    secrets: Vec<&'static str>,
    /// Whether the job has the variable that names its container image.
    has_image: bool,
}

impl Job {
    fn with_all_secrets(script: String) -> Self {
        Self { script, secrets: PLAN_SECRETS.into_iter().chain(PROTECTED_SECRETS).collect(), has_image: true }
    }
}

fn read_example(file: &str) -> String {
    fs::read_to_string(format!("{EXAMPLE}/{file}")).unwrap()
}

fn read_github_job(name: &str) -> Job {
    let file: Value = serde_saphyr::from_str(&read_example(".github/workflows/etcd.yml")).unwrap();
    let written = &file["jobs"][name];
    let commands: Vec<&str> =
        written["steps"].as_array().unwrap().iter().filter_map(|step| step["run"].as_str()).collect();
    // Each step has a shell of its own, so the keys of one are gone in the next.
    let [script] = commands[..] else { panic!("the job {name} has not exactly one script: {commands:?}") };
    let mut job = Job::with_all_secrets(script.to_owned());
    job.has_image = file["env"]["ETCD_HA_IMAGE"] == written["container"];
    job.secrets.retain(|secret| written["env"][*secret].is_string());
    job
}

fn read_gitlab_job(name: &str) -> Job {
    let file: Value = serde_saphyr::from_str(&read_example(".gitlab-ci.yml")).unwrap();
    let written = &file[name];
    let commands: Vec<&str> = written["script"].as_array().unwrap().iter().map(|line| line.as_str().unwrap()).collect();
    let mut job = Job::with_all_secrets(commands.join("\n"));
    if written["environment"]["name"] == "$CLUSTER-plan" {
        job.secrets = PLAN_SECRETS.to_vec();
    }
    if written["environment"]["name"] == "$CLUSTER-check" {
        job.secrets.retain(|secret| *secret != "AGE_KEY");
    }
    job
}

/// Takes one of the example's clusters through a changed setting, a new client, a new host, a removed host and the scheduled job.
fn play_jobs(cluster: &'static str, read_job: fn(&str) -> Job) {
    let site = Site::up_from(4, "clients").with_release();
    let storage = S3::up(&site);
    let repository = Repository { site: &site, cluster, s3_endpoint: storage.endpoint(), read_job };
    let mut inventory = repository.adapt_example_to_lab();
    repository.deploy_first_time(&inventory);

    let without_image = repository.run_job(&Job { has_image: false, ..read_job("deploy") });
    without_image.says(&["ETCD_HA_IMAGE"]);
    // A failed job leaves no key either.
    repository.run_job(&Job::with_all_secrets(". ./write-keys.sh; exit 7".to_owned())).exits(7);

    inventory = inventory.replace("quota-backend-bytes: 2GiB", "quota-backend-bytes: 1GiB");
    repository.plan_and_merge(&inventory, "quota-backend-bytes");
    Members::of(&site, 3).assert_variable("ETCD_QUOTA_BACKEND_BYTES", Some("1073741824"));

    inventory = inventory.replace("\nclients:\n", "\nclients:\n  billing: { read: [/shop/] }\n");
    repository.plan_and_merge(&inventory, "add the user `billing`");
    let rights = log_in(&site, 3).etcdctl(1, "user get billing --detail");
    assert!(rights.contains("(prefix /shop/)") && rights.ends_with("KV Write:"), "{rights}");

    inventory += &format_host_line(&site, 4);
    repository.plan_and_merge(&inventory, "node04");
    log_in(&site, 4).assert_healthy();

    inventory = inventory.replace(&format_host_line(&site, 3), "");
    repository.plan_and_merge(&inventory, "node03");
    let members = Members { hosts: vec![1, 2, 4], ..log_in(&site, 3) };
    members.assert_healthy();
    site.lab.read("node03", "test -e /etc/systemd/system/etcd.service.d/etcd-ha-retired.conf");

    // With `--to`, a backup deletes no other.
    let backup = Job::with_all_secrets(format!(
        ". ./write-keys.sh; etcd-ha backup -i {cluster}.yaml --to s3://backups/{cluster}"
    ));
    for number in 0..6 {
        members.etcdctl(1, &format!("put key{number} value"));
        repository.run_job(&backup).exits(0);
    }
    let count_before = count_backups(&site);
    let check = read_job("check");
    assert!(!check.secrets.contains(&"AGE_KEY"));
    let check = repository.run_job(&check).exits(0);
    assert!((3..count_before).contains(&count_backups(&site)), "{}", check.report());
}

fn log_in(site: &Site, hosts: usize) -> Members<'_> {
    Members { flags: "--user root:Secret-of-root", ..Members::of(site, hosts) }
}

/// Returns the inventory's line for a lab host.
fn format_host_line(site: &Site, host: usize) -> String {
    format!("  - {{ name: {}, address: {} }}\n", node(host), site.lab.address(host))
}

/// Counts the backups in the lab's bucket by their manifests.
fn count_backups(site: &Site) -> usize {
    let files = files_below(&site.path("s3/backups"));
    files.iter().filter(|file| file.extension().is_some_and(|extension| extension == "json")).count()
}

/// The team's files in the site's subfolder `repository`, and the CI service that runs jobs on them.
struct Repository<'a> {
    site: &'a Site,
    cluster: &'static str,
    s3_endpoint: String,
    read_job: fn(&str) -> Job,
}

impl Repository<'_> {
    /// Returns the example's inventory with the lab's hosts, release, version and S3 server.
    fn adapt_example_to_lab(&self) -> String {
        let site = self.site;
        let example = read_example(&format!("{}.yaml", self.cluster));
        let (sections, _example_hosts) = example.split_once("\nhosts:\n").unwrap();
        let find_line = |key: &str| sections.lines().map(str::trim).find(|line| line.starts_with(key)).unwrap();
        let server = format!("endpoint: {}\n      ca: {}", self.s3_endpoint, site.path("s3.pem").display());
        let version = format!("version: {}", site.version);
        let adapted = sections.replace(find_line("endpoint:"), &server).replace(find_line("version:"), &version);
        let hosts = [1, 2, 3].map(|host| format_host_line(site, host)).concat();
        format!("{adapted}\nrelease: {{ url: \"{}\" }}\nhosts:\n{hosts}", release_url(&releases()))
    }

    fn write_inventory(&self, inventory: &str) {
        self.site.write_file(&format!("repository/{}.yaml", self.cluster), inventory);
    }

    /// Deploys without the section `pki`, and puts the new CA into the repository.
    fn deploy_first_time(&self, inventory: &str) {
        let (before_pki, from_pki) = inventory.split_once("\npki:\n").unwrap();
        let after_pki: Vec<&str> = from_pki.lines().skip_while(|line| line.starts_with(' ')).collect();
        self.write_inventory(&format!("{before_pki}\n{}\n", after_pki.join("\n")));
        self.site.write_file("repository/write-keys.sh", &read_example("write-keys.sh"));
        fs::copy(self.site.lab.known_hosts(), self.site.path("repository/known_hosts")).unwrap();
        shell(&self.site.path(""), "age-keygen -o age.key");
        let script = format!(
            ". ./write-keys.sh
            etcd-ha deploy -i {cluster}.yaml --yes
            cp {cluster}.pki/ca.pem '{repository}/{cluster}-ca.pem'
            age -e -i ~/.config/age/key.txt -o '{repository}/{cluster}-ca-key.age' {cluster}.pki/ca-key.pem",
            cluster = self.cluster,
            repository = self.site.path("repository").display(),
        );
        self.run_job(&Job::with_all_secrets(script)).exits(0);
    }

    /// Runs the jobs before and after the merge of an inventory. The plan has to mention `subject`.
    fn plan_and_merge(&self, inventory: &str, subject: &str) {
        self.write_inventory(inventory);
        let plan = (self.read_job)("plan");
        assert_eq!(plan.secrets, PLAN_SECRETS);
        let pids_before = self.site.pids();
        self.run_job(&plan).exits(0).says(&[subject]);
        assert_eq!(self.site.pids(), pids_before);
        self.run_job(&(self.read_job)("deploy")).exits(0);
        shell(&self.site.path(""), "diff -r repository runner/checkout");
    }

    fn read_secret(&self, name: &str) -> String {
        match name {
            "SSH_KEY" => fs::read_to_string(self.site.lab.identity()).unwrap(),
            "AGE_KEY" => fs::read_to_string(self.site.path("age.key")).unwrap(),
            "MEMBER_S3_CREDENTIALS" => fs::read_to_string(self.site.path("s3.env")).unwrap(),
            "ETCD_PASSWORD" => "Secret-of-root".to_owned(),
            "AWS_ACCESS_KEY_ID" => "lab".to_owned(),
            "AWS_SECRET_ACCESS_KEY" => SECRET.to_owned(),
            _ => panic!("there is no secret {name}"),
        }
    }

    /// Runs a job in the site's subfolder `runner`, after deleting all that the last job has left there. Checks that the job
    /// leaves no key behind.
    fn run_job(&self, job: &Job) -> Ran {
        let site = self.site;
        shell(&site.path(""), "rm -rf runner && mkdir -p runner/home runner/bin && cp -r repository runner/checkout");
        std::os::unix::fs::symlink(site.program(), site.path("runner/bin/etcd-ha")).unwrap();
        let mut command = Command::new("sh");
        let note_of_home = site.path("runner/home-with-keys");
        let script = job.script.replacen(
            ". ./write-keys.sh",
            &format!(". ./write-keys.sh; printf %s \"$HOME\" >'{}'", note_of_home.display()),
            1,
        );
        command.arg("-ec").arg(script).current_dir(site.path("runner/checkout")).stdin(Stdio::null()).env_clear();
        command.env("PATH", format!("{}:{}", site.path("runner/bin").display(), std::env::var("PATH").unwrap()));
        command.env("HOME", site.path("runner/home")).env("CLUSTER", self.cluster);
        // A target on the command line must lead to the lab's server, too.
        command.env("AWS_ENDPOINT_URL", &self.s3_endpoint).env("AWS_CA_BUNDLE", site.path("s3.pem"));
        if job.has_image {
            command.env("ETCD_HA_IMAGE", "etcd-ha");
        }
        for secret in &job.secrets {
            command.env(secret, self.read_secret(secret).trim_end());
        }
        let begun = Instant::now();
        let output = command.output().unwrap();
        let ran = Ran::new(&job.script, &output, begun.elapsed());
        self.assert_no_key_on_runner();
        if job.has_image {
            let home_with_keys = PathBuf::from(fs::read_to_string(note_of_home).unwrap());
            assert!(!home_with_keys.starts_with(site.path("runner")), "{}", home_with_keys.display());
            assert!(!home_with_keys.exists(), "{}", home_with_keys.display());
        } else {
            assert!(!output.status.success() && !note_of_home.exists(), "{}", ran.report());
        }
        ran
    }

    /// Searches the home and the workspace, which a runner may keep for later jobs.
    fn assert_no_key_on_runner(&self) {
        let files = [files_below(&self.site.path("runner/home")), files_below(&self.site.path("runner/checkout"))];
        for file in files.concat() {
            let content = String::from_utf8_lossy(&fs::read(&file).unwrap()).into_owned();
            for secret in ["SSH_KEY", "AGE_KEY"] {
                assert!(!content.contains(self.read_secret(secret).trim_end()), "{secret} is in {}", file.display());
            }
        }
    }
}
