//! SSH authentication: certificates, passwords, keyboard-interactive, several methods in a row, and keys with a
//! passphrase.

use crate::members::node;
use crate::site::{Inventory, RELAYED, Ran, Site, files_below};
use crate::terminal::Terminal;
use std::fs::{self, File};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

const PASSWORD: &str = "correct-horse";
const WRONG: &str = "battery-staple";
const PASSPHRASE: &str = "open-sesame";
/// Longer than the LoginGraceTime of sshd in these tests.
const OVERLONG: Duration = Duration::from_secs(18);

/// Logs in as `ops` with a new key, which no host accepts yet.
fn operator(site: &Site) -> Inventory {
    keygen(site, &["-t", "ed25519", "-N", "", "-f", "op"]);
    let mut inventory = site.inventory(1..=3);
    let identity = site.lab.identity().display().to_string();
    inventory.ssh = inventory.ssh.replace(&identity, &site.path("op").display().to_string());
    // PAM answers slowly to a wrong password.
    inventory.ssh = inventory.ssh.replace("connect_timeout: 3s", "connect_timeout: 20s");
    inventory.ssh += "user: ops\nbecome: true\n";
    site.write(&inventory);
    site.write_file("pass", &format!("{PASSWORD}\n"));
    site.write_file("wrong", &format!("{WRONG}\n"));
    inventory
}

fn keygen(site: &Site, words: &[&str]) {
    let folder = site.path("");
    let made = Command::new("ssh-keygen").arg("-q").args(words).current_dir(folder).output().unwrap();
    assert!(made.status.success(), "{made:?}");
}

/// Puts these sshd settings before all others, and sets the password of `ops`.
fn sshd(site: &Site, host: usize, settings: &str) {
    let script = format!(
        "echo ops:{PASSWORD} | chpasswd; printf '{}\\n' >/etc/ssh/sshd_config.d/00-test.conf; systemctl restart ssh",
        settings.replace('\n', "\\n")
    );
    site.lab.read(&node(host), &script);
}

fn authorize(site: &Site, host: usize) {
    let key = fs::read_to_string(site.path("op.pub")).unwrap();
    let script = format!("echo '{}' >>/home/ops/.ssh/authorized_keys", key.trim());
    site.lab.read(&node(host), &script);
}

/// Checks that neither the output nor any file below the state folder contains a secret.
fn assert_no_secret(site: &Site, screen: &str) {
    let mut places = vec![("the screen".to_owned(), screen.to_owned())];
    for file in files_below(&site.path("state")) {
        places.push((file.display().to_string(), String::from_utf8_lossy(&fs::read(&file).unwrap()).into_owned()));
    }
    assert!(places.len() > 1, "no run log");
    for (place, text) in places {
        for secret in [PASSWORD, WRONG, PASSPHRASE] {
            assert!(!text.contains(secret), "{secret:?} is in {place}: {text}");
        }
    }
}

pub fn each_authentication_method_of_sshd_is_supported() {
    let site = Site::up(3);
    let mut inventory = operator(&site);
    // node01 accepts only certificates, node02 only keyboard-interactive, and node03 wants a key and a password.
    keygen(&site, &["-t", "ed25519", "-N", "", "-f", "ca"]);
    keygen(&site, &["-s", "ca", "-I", "the operator", "-n", "ops", "op.pub"]);
    let ca = fs::read_to_string(site.path("ca.pub")).unwrap();
    site.lab.read("node01", &format!("echo '{}' >/etc/ssh/ca.pub", ca.trim()));
    sshd(&site, 1, "TrustedUserCAKeys /etc/ssh/ca.pub\nAuthorizedKeysFile none\nPasswordAuthentication no");
    sshd(&site, 2, "PubkeyAuthentication no\nPasswordAuthentication no\nKbdInteractiveAuthentication yes");
    let both = "AuthenticationMethods publickey,password\nPasswordAuthentication yes\nLoginGraceTime 16";
    sshd(&site, 3, both);
    authorize(&site, 3);

    // Without a password, the run names the missing method of each host.
    let ran = site.run("plan").exits(1).says(&[
        "the server accepts keyboard-interactive",
        "accepted, but another credential is required; the server accepts password",
        "use `--ask-pass`",
    ]);
    assert!(!ran.stderr.contains("node01 preflight: failed"), "{ran:?}");

    // Passwords from each source.
    site.run("deploy --pass-command cat<pass").exits(0);
    let words = "plan --detailed-exitcode --pass-fd 0 -i lab.yaml";
    let begun = Instant::now();
    let output = site.command(words).stdin(File::open(site.path("pass")).unwrap()).output().unwrap();
    Ran::new(words, &output, begun.elapsed()).exits(0);
    site.run("health --pass-command cat<pass").exits(0).says(&["cluster is healthy"]).never_says(&[RELAYED]);
    site.run("health").exits(0).says(&[RELAYED, "the server accepts keyboard-interactive"]);
    let mut terminal = Terminal::open(&site, "etcd-ha plan --detailed-exitcode --ask-pass -i lab.yaml");
    terminal.wait_for("Password for SSH on the hosts: ", 1);
    terminal.press(&format!("{PASSWORD}\r"));
    let (code, screen) = terminal.end();
    assert_eq!(code, Some(0), "{screen}");
    assert_eq!(screen.matches("assword").count(), 1, "{screen}");
    assert_no_secret(&site, &screen);

    // One password serves both the plan before a question and the run after it.
    site.write(&Inventory { sections: "confirm: always\n".to_owned(), ..inventory.clone() });
    for (answer, restarts) in [("\n", false), ("y\n", true)] {
        let before = site.pid(3);
        let mut terminal = Terminal::open(&site, "etcd-ha restart node03 --ask-pass -i lab.yaml 2>&1 | tee log");
        terminal.wait_for("Password for SSH on the hosts: ", 1);
        terminal.press(&format!("{PASSWORD}\r"));
        terminal.wait_for("Continue? [y/N] ", 1);
        terminal.press(answer);
        let (_, screen) = terminal.end();
        assert_eq!((site.pid(3) != before, screen.matches("assword").count()), (restarts, 1), "{screen}");
        assert_no_secret(&site, &screen);
    }
    site.write(&inventory);

    // Without an option, each host's password is asked for separately. The user types for longer than the
    // LoginGraceTime, and is not asked again.
    let mut terminal = Terminal::open(&site, "etcd-ha plan --detailed-exitcode -i lab.yaml");
    for question in 1..=2 {
        terminal.wait_for("assword: ", question);
        thread::sleep(OVERLONG);
        terminal.press(&format!("{PASSWORD}\r"));
    }
    let (code, screen) = terminal.end();
    assert_eq!(code, Some(0), "{screen}");
    assert_eq!(screen.matches("(ops@node02) Password: ").count(), 1, "{screen}");
    assert_eq!(screen.matches("ops@node03's password: ").count(), 1, "{screen}");
    assert_no_secret(&site, &screen);

    // A wrong password is tried once per host, and never printed.
    let ran = site.run("plan --pass-command cat<wrong").exits(1).says(&[
        "keyboard-interactive refused; the server accepts",
        "password refused",
        "check the password",
    ]);
    assert_no_secret(&site, &format!("{ran:?}"));
    for host in [2, 3] {
        let failures =
            site.lab.read(&node(host), "journalctl -u ssh -o cat | grep -c 'authentication failure' || true");
        assert_eq!(failures, "1", "node0{host}");
    }

    // A host with a changed key gets no password, neither for the login nor for sudo, even with `host_key_checking:
    // off`.
    let known = fs::read_to_string(site.path("known_hosts")).unwrap();
    let other = fs::read_to_string(site.path("ca.pub")).unwrap();
    let changed = known.lines().map(|line| format!("{} {other}", line.split(' ').next().unwrap()));
    site.write_file("known_hosts", &changed.collect::<String>());
    inventory.ssh += "host_key_checking: off\n";
    site.write(&inventory);
    site.lab.read("node01", "rm -f /etc/sudoers.d/*; echo 'ops ALL=(ALL) ALL' >/etc/sudoers.d/ops");
    let ran = site.run("plan --pass-command cat<wrong --become-pass-command cat<wrong").exits(1);
    let refused = "gets no password and no file, since its host key has changed: it presents ssh-ed25519 SHA256:";
    assert!(ran.stderr.matches(refused).count() >= 3 && ran.stderr.contains("ssh-keygen -R"), "{ran:?}");
    for host in 1..=3 {
        let count = "journalctl -o cat | grep -c 'authentication failure' || true";
        assert_eq!(site.lab.read(&node(host), count), if host == 1 { "0" } else { "1" }, "node0{host}");
    }
    // It gets no certificate or file either.
    site.lab.read("node01", "echo 'ops ALL=(ALL) NOPASSWD:ALL' >/etc/sudoers.d/ops");
    for words in ["etcdctl --on node01 -i lab.yaml get x", "deploy --limit node01 -i lab.yaml"] {
        site.run_with(words).says(&[refused, "ssh-keygen -R"]);
    }
    site.write_file("known_hosts", &known);

    // An option promises a password, but there is none.
    for (words, said) in [
        ("plan --ask-pass", "`--ask-pass` asks on the terminal, and there is none"),
        ("health --ask-pass", "`--ask-pass` asks on the terminal, and there is none"),
        ("plan --pass-fd 7", "cannot read from `--pass-fd 7`"),
        ("plan --pass-fd 0", "nothing came from `--pass-fd`"),
        ("plan --pass-command false", "the command of `--pass-command` failed: exit status: 1"),
        ("plan --pass-command true", "nothing came from `--pass-command`"),
        ("plan --ask-pass --pass-fd 0", "cannot be used with"),
    ] {
        site.run(words).exits(2).says(&[said]);
    }
}

pub fn a_passphrase_is_asked_for_once_for_all_hosts() {
    let site = Site::up(3);
    operator(&site);
    for host in 1..=3 {
        authorize(&site, host);
        sshd(&site, host, "LoginGraceTime 16\nPasswordAuthentication no");
    }
    site.run("deploy").exits(0);
    keygen(&site, &["-p", "-P", "", "-N", PASSPHRASE, "-f", "op"]);

    let mut terminal = Terminal::open(&site, "etcd-ha plan --detailed-exitcode -i lab.yaml");
    terminal.wait_for("Passphrase for the key", 1);
    terminal.press(&format!("{WRONG}\r"));
    terminal.wait_for("Passphrase for the key", 2);
    thread::sleep(OVERLONG);
    terminal.press(&format!("{PASSPHRASE}\r"));
    let (code, screen) = terminal.end();
    assert_eq!(code, Some(0), "{screen}");
    assert_eq!(screen.matches("Passphrase for the key").count(), 2, "{screen}");
    assert!(screen.contains("That passphrase is wrong"), "{screen}");
    assert_no_secret(&site, &screen);
    let mut terminal = Terminal::open(&site, "etcd-ha health --plain -i lab.yaml");
    terminal.wait_for("Passphrase for the key", 1);
    terminal.press(&format!("{PASSPHRASE}\r"));
    let (code, screen) = terminal.end();
    assert_eq!(code, Some(0), "{screen}");

    // There is no terminal.
    let said = ["it has a passphrase and is not in the agent", "ssh-add"];
    site.run("plan").exits(1).says(&said);

    // The user types no passphrase, or presses Ctrl-C. Either way, the terminal settings are restored.
    let mut terminal = Terminal::open(&site, "etcd-ha plan -i lab.yaml; echo code $?; stty -a");
    terminal.wait_for("Passphrase for the key", 1);
    terminal.press("\r");
    terminal.wait_for("code 1", 1);
    let (_, screen) = terminal.end();
    assert!(screen.split_whitespace().collect::<Vec<_>>().join(" ").contains("and none was typed"), "{screen}");
    assert!(screen.contains(" echo "), "{screen}");
    for line in ["etcd-ha plan", "etcd-ha plan --plain", "etcd-ha health", "etcd-ha plan --ask-pass"] {
        let mut terminal = Terminal::open(&site, &format!("trap : INT; {line} -i lab.yaml; echo code $?; stty -a"));
        terminal.wait_for(if line.ends_with("pass") { "Password for SSH" } else { "Passphrase for the key" }, 1);
        terminal.press("secr\u{3}");
        let (_, screen) = terminal.end();
        assert!(screen.contains("code 130"), "{line}: {screen}");
        assert!(screen.contains(" echo "), "{line}: {screen}");
        assert!(!screen.contains("secr"), "{line}: {screen}");
    }
}
