//! Private keys and passwords are nowhere but in their own files: not in logs, output, arguments or environments.

use crate::members::node;
use crate::secrets::Place::{Controller, Host};
use crate::site::{Ran, Site, files_below};
use crate::waiting::eventually;
use aho_corasick::AhoCorasick;
use std::collections::{BTreeSet, HashSet};
use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::Read as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// The folders that are searched on each host. A deploy writes to some of them.
const FOLDERS: [&str; 11] = ["etc", "opt", "var", "tmp", "root", "home", "run", "usr/local", "dev/shm", "srv", "media"];

/// Larger files, such as etcd's write-ahead logs, are searched only up to this size.
const LONGEST: u64 = 32 << 20;

/// A secret, and the byte sequences to search for.
struct Secret {
    name: String,
    forms: Vec<Vec<u8>>,
}

/// A file or an output that contains a secret.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Controller(String),
    Host(usize, String),
}

/// Creates a unique password with characters that shells, sudo and JSON quote. The search uses only its letters and
/// digits, which appear in each quoted form.
fn password(word: &str) -> (String, Secret) {
    let core = format!("{word}{}x", std::process::id());
    let forms = vec![core.clone().into_bytes(), base64(core.as_bytes())];
    (format!("{core}'&3 $x\"%h\\"), Secret { name: word.to_owned(), forms })
}

fn base64(bytes: &[u8]) -> Vec<u8> {
    data_encoding::BASE64_NOPAD.encode(bytes).into_bytes()
}

/// A private key on P-256. The search uses the PEM lines with the secret number, and the number itself as bytes, in
/// hexadecimal, and in base64 at each alignment. The rest of the file is public.
fn key(name: &str, pem: &str) -> Secret {
    let lines: Vec<&str> = pem.lines().filter(|line| !line.contains("-----")).collect();
    let der = data_encoding::BASE64.decode(lines.concat().as_bytes()).unwrap();
    // In RFC 5958 and RFC 5915, the number starts at this offset.
    assert_eq!((der.len(), &der[33..36]), (138, &[1, 4, 32][..]), "{name} is no key on P-256");
    let number = &der[36..68];
    let mut forms: Vec<Vec<u8>> = lines[..2].iter().map(|line| line.as_bytes().to_vec()).collect();
    forms.push(number.to_vec());
    forms.push(data_encoding::HEXLOWER.encode(number).into_bytes());
    forms.push(data_encoding::HEXUPPER.encode(number).into_bytes());
    // The first and last characters also depend on the surrounding bytes, so leave them out.
    forms.extend((0..3).map(|skip| base64(&number[skip..skip + 27])));
    Secret { name: name.to_owned(), forms }
}

/// All private keys in the PKI folder.
fn keys(site: &Site) -> Vec<Secret> {
    let files = files_below(&site.path("lab.pki"));
    let names = files.iter().map(|file| (file, file.file_name().unwrap().to_str().unwrap()));
    names
        .filter_map(|(file, name)| Some(key(name.strip_suffix("-key.pem")?, &fs::read_to_string(file).unwrap())))
        .collect()
}

struct Searcher {
    forms: AhoCorasick,
    names: Vec<String>,
}

impl Searcher {
    fn new(secrets: &[Secret]) -> Self {
        let all = || secrets.iter().flat_map(|secret| secret.forms.iter().map(|form| (&secret.name, form)));
        let names = all().map(|(name, _)| name.clone()).collect();
        Self { forms: AhoCorasick::new(all().map(|(_, form)| form)).unwrap(), names }
    }

    fn within(&self, bytes: &[u8]) -> BTreeSet<&str> {
        // Secrets may overlap.
        self.forms.find_overlapping_iter(bytes).map(|found| &*self.names[found.pattern().as_usize()]).collect()
    }

    /// Searches the hosts, the operator's folder and the output of `runs`. `own` are the files in which the test itself
    /// stores passwords.
    fn search(&self, site: &Site, runs: &[&Ran], own: &[&str]) -> Vec<Found> {
        let mut found = Vec::new();
        let mut search = |place: Place, bytes: &[u8], mode: u32, owner: u32| {
            for name in self.within(bytes) {
                found.push(Found { place: place.clone(), secret: name.to_owned(), mode, owner });
            }
        };
        for run in runs {
            search(Controller(format!("stdout of `{}`", run.words)), run.stdout.as_bytes(), 0, 0);
            search(Controller(format!("stderr of `{}`", run.words)), run.stderr.as_bytes(), 0, 0);
        }
        for path in files_below(&site.path("")) {
            let name = path.strip_prefix(site.path("")).unwrap().to_str().unwrap().to_owned();
            if !own.contains(&&*name) {
                let (bytes, mode, owner) = read(&path);
                search(Controller(name), &bytes, mode, owner);
            }
        }
        for host in 1..=3 {
            // The journal files themselves are compressed, so search the exported text.
            let journal = site.lab.exec(&node(host), "journalctl --sync; journalctl --no-pager --all -o export");
            let sudo = b"_COMM=sudo\n";
            assert!(journal.stdout.windows(sudo.len()).any(|line| line == sudo), "node0{host}: {journal:?}");
            search(Host(host, "journal".to_owned()), &journal.stdout, 0, 0);
            let root = root_of(site, host);
            for path in FOLDERS.iter().flat_map(|folder| files(&root.join(folder))) {
                let name = format!("/{}", path.strip_prefix(&root).unwrap().display());
                let (bytes, mode, owner) = read(&path);
                search(Host(host, name), &bytes, mode, owner);
            }
        }
        found
    }
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Found {
    place: Place,
    secret: String,
    mode: u32,
    owner: u32,
}

fn read(path: &Path) -> (Vec<u8>, u32, u32) {
    let mut bytes = Vec::new();
    // The file may have been deleted in the meantime.
    let Ok(file) = File::open(path) else { return (bytes, 0, 0) };
    let about = file.metadata().unwrap();
    let _ = file.take(LONGEST).read_to_end(&mut bytes);
    (bytes, about.mode() & 0o7777, about.uid())
}

/// The root of a host's file system, with all its mounts.
fn root_of(site: &Site, host: usize) -> PathBuf {
    let pid = fs::read_to_string(site.lab.folder().join(node(host)).join("nspawn")).unwrap();
    let pid = pid.split(' ').next().unwrap();
    let init = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap();
    PathBuf::from(format!("/proc/{}/root", init.split_whitespace().next().unwrap()))
}

/// The regular files below a folder, without following links.
fn files(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut folders = vec![folder.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).into_iter().flatten().flatten() {
            match entry.file_type() {
                Ok(kind) if kind.is_dir() => folders.push(entry.path()),
                Ok(kind) if kind.is_file() => files.push(entry.path()),
                Ok(_) | Err(_) => {}
            }
        }
    }
    files
}

/// Records the arguments and the environment of every process. The hosts run on this machine, so /proc contains the
/// processes of the controller and of all hosts.
struct Watch {
    stop: Arc<AtomicBool>,
    seen: Arc<Mutex<HashSet<Vec<u8>>>>,
    /// Returns the number of rounds.
    thread: JoinHandle<u32>,
}

impl Watch {
    fn begin() -> Self {
        let (stop, seen) = (Arc::new(AtomicBool::new(false)), Arc::<Mutex<HashSet<Vec<u8>>>>::default());
        let (told, found) = (stop.clone(), seen.clone());
        let thread = thread::spawn(move || {
            let mut rounds = 0;
            while !told.load(Ordering::Relaxed) {
                for process in fs::read_dir("/proc").unwrap().flatten() {
                    if process.file_name().as_encoded_bytes()[0].is_ascii_digit() {
                        for file in ["cmdline", "environ"] {
                            let words = fs::read(process.path().join(file)).ok().filter(|words| !words.is_empty());
                            found.lock().unwrap().extend(words);
                        }
                    }
                }
                rounds += 1;
                // A longer pause would miss short processes, and a shorter one would slow down the test.
                thread::sleep(Duration::from_millis(30));
            }
            rounds
        });
        Self { stop, seen, thread }
    }

    fn has_seen(&self, words: &str) -> bool {
        let there = |all: &Vec<u8>| all.windows(words.len()).any(|window| window == words.as_bytes());
        self.seen.lock().unwrap().iter().any(there)
    }

    /// Returns all recorded arguments and environments.
    fn end(self, site: &Site) -> HashSet<Vec<u8>> {
        // Check that the watch sees a process that runs for 0.1 s on a host. Only the host knows the mark.
        let mark = site.lab.read("node02", "cat /etc/machine-id");
        let script = "id=$(cat /etc/machine-id); env VARIABLE=$id sleep 0.1; sh -c 'sleep 0.1; :' WORD=$id";
        eventually("short-lived processes are seen", Duration::from_secs(30), || {
            site.lab.read("node02", script);
            ["VARIABLE", "WORD"].iter().all(|name| self.has_seen(&format!("{name}={mark}")))
        });
        for words in ["sudo\0-S\0-p", "/etc/etcd/active/bin/etcd\0", "deploy\0-o\0json\0--verbose"] {
            assert!(self.has_seen(words), "the watch did not see {words:?}");
        }
        self.stop.store(true, Ordering::Relaxed);
        let rounds = self.thread.join().unwrap();
        let seen = std::mem::take(&mut *self.seen.lock().unwrap());
        eprintln!("read all processes {rounds} times, recorded {} different arguments or environments", seen.len());
        seen
    }
}

/// Three hosts where sudo needs a password and writes a log.
fn hosts_with_password(password: &str, wrong: &str) -> Site {
    let site = Site::up(3);
    let mut inventory = site.inventory(1..=3);
    inventory.ssh += "user: ops\n";
    site.write(&inventory);
    site.write_file("password", &format!("{password}\n"));
    site.write_file("wrong", &format!("{wrong}\n"));
    site.write_file("chpasswd", &format!("ops:{password}\n"));
    for host in 1..=3 {
        let passwords = File::open(site.path("chpasswd")).unwrap();
        let set = site.lab.command().args(["exec", &node(host), "chpasswd"]).stdin(passwords).status().unwrap();
        assert!(set.success());
        let rules = "printf 'Defaults logfile=/var/log/sudo.log, log_output\\nops ALL=(ALL) ALL\\n' \
                     >/etc/sudoers.d/ops; visudo -cq";
        site.lab.read(&node(host), rules);
    }
    site
}

pub fn keys_and_passwords_are_only_in_their_own_files() {
    let ((right, password), (wrong, refused), (phrase, passphrase)) =
        (password("right"), password("wrong"), password("phrase"));
    let site = hosts_with_password(&right, &wrong);
    site.write_file("passphrase", &format!("{phrase}\n"));
    let own = ["password", "wrong", "chpasswd", "passphrase"];
    let watch = Watch::begin();

    let refusal = site.run("deploy -o json --verbose --become-pass-command cat<wrong").exits(1);
    assert!(refusal.stdout.contains("refused the password"), "{refusal:?}");
    let mut secrets = vec![password, refused, passphrase];
    assert_eq!(Searcher::new(&secrets).search(&site, &[&refusal], &own), []);

    // The run is killed while it copies keys to the hosts.
    let mut broken = site.start("deploy -v --become-pass-command cat<password");
    broken.read_until(" stage_config: changed");
    let broken = broken.kill();
    secrets.extend(keys(&site));
    let searcher = Searcher::new(&secrets);
    let found = searcher.search(&site, &[&broken], &own);
    assert!(
        found.iter().any(|found| matches!(&found.place, Host(_, path) if path.contains("/generations/"))),
        "{found:?}"
    );
    assert_stored_safely(&site, &found);

    let ran = site.run("deploy -o json --verbose --become-pass-command cat<password").exits(0);
    assert!(ran.stdout.contains("3 of 3 members"), "{ran:?}");
    // An upload reports its progress a few times per second, not after every few kilobytes.
    let (progress, seconds) = (ran.stdout.matches("\"event\":\"task_progress\"").count(), ran.took.as_secs() + 1);
    assert!(progress < 40 * usize::try_from(seconds).unwrap(), "{progress} progress events in {seconds} s");
    // From here on, the CA key is encrypted.
    let encrypted = site.run("certs encrypt-ca --new-ca-pass-command cat<passphrase").exits(0);
    let issued = site.run("certs issue --name app --ca-pass-command cat<passphrase").exits(0);
    let seen = watch.end(&site);
    for shown in &seen {
        let within = searcher.within(shown);
        assert!(within.is_empty(), "a process shows {within:?}: {:?}", String::from_utf8_lossy(shown));
    }
    let found = searcher.search(&site, &[&ran, &encrypted, &issued], &own);
    assert_stored_safely(&site, &found);
    let mut places = String::new();
    for Found { place, secret, .. } in &found {
        let _ = match place {
            Controller(path) => writeln!(places, "{path}: {secret}"),
            Host(host, path) => writeln!(places, "node{host:02} {}: {secret}", path.rsplit('/').next().unwrap()),
        };
    }
    let mut places: Vec<_> = places.lines().collect();
    places.sort_unstable();
    #[rustfmt::skip]
    let want = [
        "lab.pki/admin-key.pem: admin",
        "lab.pki/node01-peer-key.pem: node01-peer",
        "lab.pki/node01-server-key.pem: node01-server",
        "lab.pki/node02-peer-key.pem: node02-peer",
        "lab.pki/node02-server-key.pem: node02-server",
        "lab.pki/node03-peer-key.pem: node03-peer",
        "lab.pki/node03-server-key.pem: node03-server",
        "node01 peer-key.pem: node01-peer",
        "node01 server-key.pem: node01-server",
        "node02 peer-key.pem: node02-peer",
        "node02 server-key.pem: node02-server",
        "node03 peer-key.pem: node03-peer",
        "node03 server-key.pem: node03-server",
    ];
    assert_eq!(places, want);
}

/// Checks that each key is in its own file with mode 0600, and that a host has only its own keys.
fn assert_stored_safely(site: &Site, found: &[Found]) {
    for one in found {
        let Found { place, secret, mode, owner } = one;
        assert_eq!(*mode, 0o600, "{one:?}");
        match place {
            Controller(path) => {
                assert_eq!(path.strip_prefix("lab.pki/"), Some(&*format!("{secret}-key.pem")), "{one:?}");
                assert_eq!(*owner, fs::metadata("/proc/self").unwrap().uid(), "{one:?}");
            }
            Host(host, path) => {
                let (of, which) = secret.split_once('-').unwrap_or((secret, ""));
                assert_eq!(of, node(*host), "{one:?}");
                let (folder, file) = path.strip_prefix("/etc/etcd/").and_then(|path| path.rsplit_once('/')).unwrap();
                assert_eq!(file, format!("{which}-key.pem"), "{one:?}");
                let etcd: u32 = site.lab.read(&node(*host), "id -u etcd").parse().unwrap();
                match folder {
                    // The files belong to root until all are complete.
                    _ if folder.starts_with("generations/.incoming.") => assert!([0, etcd].contains(owner), "{one:?}"),
                    _ => assert!(folder.starts_with("generations/") && *owner == etcd, "{one:?}"),
                }
            }
        }
    }
}

/// sudo would log the input of commands, and with it private keys.
pub fn no_key_is_sent_to_a_host_that_logs_the_input_of_sudo() {
    let site = Site::up(1);
    let mut inventory = site.inventory(1..=1);
    inventory.ssh += "user: ops\n";
    site.write(&inventory);
    let advised = "ops ALL=(ALL) NOPASSWD: NOLOG_INPUT: ALL";
    for rule in [
        "ops ALL=(ALL) NOPASSWD: LOG_INPUT: ALL",
        "Defaults!/bin/sh log_input",
        "Defaults log_input",
        "Defaults log_input, use_pty",
        "Defaults log_input, requiretty",
    ] {
        site.lab.read("node01", &format!("rm -f /etc/sudoers.d/zz-advised; echo '{rule}' >/etc/sudoers.d/yy-log"));
        site.run("deploy").exits(1).says(&["would log private keys", advised]);
        site.lab.read("node01", &format!("echo '{advised}' >/etc/sudoers.d/zz-advised"));
        site.run("check").never_says(&["private keys"]);
    }
    site.lab.read("node01", "rm /etc/sudoers.d/zz-advised");
    site.run("check").exits(1).says(&["would log private keys"]);
    // What was logged so far has no secrets. From now on, nothing is.
    let logged = "find /var/log/sudo-io -name '*in' -exec zcat -f {} + | grep -c 'PRIVATE KEY' || true";
    assert_eq!(site.lab.read("node01", logged), "0");
    site.lab.read(
        "node01",
        "rm -r /var/log/sudo-io; echo 'ops ALL=(ALL) NOPASSWD: NOLOG_INPUT: ALL' >/etc/sudoers.d/zz-advised",
    );
    site.run("deploy").exits(0).is_healthy(1);
    site.lab.read("node01", "[ ! -e /var/log/sudo-io ]");
    // A log of the output alone is no reason to refuse.
    site.lab.read("node01", "echo 'Defaults log_output, use_pty' >/etc/sudoers.d/yy-log; rm /etc/sudoers.d/zz-advised");
    site.run("deploy").exits(0).is_unchanged(1);
}
