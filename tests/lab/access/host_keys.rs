//! Host keys: `trust` through a jump host, changed keys, certificates and pinned keys.

use crate::members::{Members, node};
use crate::site::{Inventory, RELAYED, Ran, Site};
use std::fs;
use std::io::{Read as _, Write as _};
use std::process::{Command, Stdio};
use std::time::Instant;

/// A site with unknown host keys. The second and the third host are reachable only through the first.
struct UnknownHosts {
    site: Site,
    inventory: Inventory,
}

impl UnknownHosts {
    fn up(config: &str) -> Self {
        let site = Site::up(3).with_release();
        let mut inventory = site.inventory(1..=3);
        fs::write(site.path("known_hosts"), "").unwrap();
        let config = format!("{config}Host node01\n  HostName {}\n", site.lab.address(1));
        site.write_file("ssh_config", &config);
        inventory.ssh += "config: ./ssh_config\n";
        let mut hosts = Self { site, inventory };
        hosts.write(["", ""]);
        hosts
    }

    /// Writes the inventory, with further SSH settings for the second and the third host.
    fn write(&mut self, more: [&str; 2]) {
        for (host, more) in self.inventory.hosts[1..].iter_mut().zip(more) {
            host.2 = format!("ssh: {{ jump: node01{more} }}");
        }
        self.site.write(&self.inventory);
    }

    fn known(&self) -> String {
        fs::read_to_string(self.site.path("known_hosts")).unwrap()
    }

    /// The fingerprint of a host's key, from the host itself.
    fn fingerprint(&self, host: usize) -> String {
        let said = self.site.lab.read(&node(host), "ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub");
        said.split(' ').nth(1).unwrap().to_owned()
    }

    /// The known_hosts line for a host, without a newline.
    fn line(&self, host: usize) -> String {
        let key = self.site.lab.read(&node(host), "cut -d' ' -f1,2 /etc/ssh/ssh_host_ed25519_key.pub");
        format!("{} {key}", self.site.lab.address(host))
    }

    /// The number and the text of a host's line, as `ssh-keygen -F` finds it.
    fn known_line(&self, host: usize) -> (usize, String) {
        let mut find = Command::new("ssh-keygen");
        find.args(["-F", &self.site.lab.address(host), "-f"]).arg(self.site.path("known_hosts"));
        let said = String::from_utf8(find.output().unwrap().stdout).unwrap();
        let found: Vec<&str> = said.lines().collect();
        let [comment, line] = found[..] else { panic!("not one line for host {host}: {said}") };
        (comment.rsplit(' ').find_map(|word| word.parse().ok()).unwrap(), line.to_owned())
    }

    /// Runs `etcd-ha` on a terminal, and answers its questions.
    fn on_a_terminal(&self, words: &str, answers: &[&str]) -> Ran {
        let words = format!("{words} -i lab.yaml");
        let mut command = self.site.command("");
        let all = [command.get_program()].into_iter().chain(command.get_args());
        let program: Vec<_> = all.map(|word| word.to_string_lossy().into_owned()).collect();
        let mut script = Command::new("script");
        script.args(["-qec", &format!("{} {words}", program.join(" ")), "/dev/null"]);
        script.current_dir(command.get_current_dir().unwrap()).env_clear();
        for (name, value) in command.get_envs() {
            script.env(name, value.unwrap_or_default());
        }
        command = script;
        let begun = Instant::now();
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let (mut stdin, mut stdout) = (child.stdin.take().unwrap(), child.stdout.take().unwrap());
        let (mut read, mut byte, mut answers) = (Vec::new(), [0], answers.iter());
        while stdout.read(&mut byte).unwrap_or(0) > 0 {
            read.extend(byte);
            if read.ends_with(b"[y/N] ") {
                let answer = answers.next().expect("there are more questions than answers");
                stdin.write_all(format!("{answer}\n").as_bytes()).unwrap();
            }
        }
        assert!(
            answers.next().is_none(),
            "there were fewer questions than answers: {}",
            String::from_utf8_lossy(&read)
        );
        let mut output = child.wait_with_output().unwrap();
        output.stdout = read;
        Ran::new(&words, &output, begun.elapsed())
    }
}

pub fn trust_learns_host_keys_through_a_jump_host() {
    let hosts = UnknownHosts::up("HashKnownHosts yes\n");
    let site = &hosts.site;
    let prints: Vec<String> = (1..=3).map(|host| hosts.fingerprint(host)).collect();
    let unknown = format!("the host key of `{}:22` is unknown: ssh-ed25519 {}", site.lab.address(1), prints[0]);
    for words in ["plan", "deploy"] {
        site.run(words).fails(1, "ssh.host-key-unknown").says(&[
            &unknown,
            "`etcd-ha ssh trust`",
            "`ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub`",
            "the jump host before",
        ]);
    }
    // There is no terminal.
    site.run("ssh trust").exits(2).says(&[&prints[0], "add `--yes`"]).never_says(&[&prints[1]]);
    hosts.on_a_terminal("ssh trust", &["n"]).exits(1).says(&[&prints[0], "0 of 3 host keys are known"]);
    hosts.on_a_terminal("ssh trust", &[""]).exits(1).says(&["0 of 3 host keys are known"]);
    assert_eq!(hosts.known(), "");
    let asked = hosts.on_a_terminal("ssh trust", &["y", "n"]).exits(1);
    asked.says(&[&prints[1], &prints[2], "Write 2 new host keys down", "1 of 3 host keys are known"]);
    assert_eq!(hosts.known().lines().count(), 1);
    hosts.on_a_terminal("ssh trust", &["y"]).exits(0).says(&["3 host keys are known"]);
    let known = hosts.known();
    assert!(known.lines().count() == 3 && known.lines().all(|line| line.starts_with("|1|")), "{known}");
    for host in 1..=3 {
        let key = hosts.line(host).rsplit(' ').next().unwrap().to_owned();
        assert!(hosts.known_line(host).1.ends_with(&key), "{host}: {known}");
    }
    site.run("ssh trust").exits(0).says(&["3 host keys are known"]);
    site.run("ssh trust --yes").exits(0);
    assert_eq!(hosts.known(), known);

    site.run("plan --detailed-exitcode").exits(10);
    site.run("deploy").exits(0).is_healthy(3);
    site.run("health").exits(0).says(&["cluster is healthy"]).never_says(&[RELAYED]);
    // The connections came from the jump host.
    let said = site.lab.read("node02", "journalctl -u ssh --no-pager | grep -F 'Accepted publickey'");
    let from = format!(" from {} ", site.lab.address(1));
    assert!(said.lines().count() > 1 && said.lines().all(|line| line.contains(&from)), "{said}");

    // node02 was replaced or reinstalled.
    let renew = "rm /etc/ssh/ssh_host_*; ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key; \
                 systemctl restart ssh";
    site.lab.read("node02", renew);
    let new = hosts.fingerprint(2);
    let place = format!("known_hosts:{}` has ssh-ed25519 {}", hosts.known_line(2).0, prints[1]);
    let changed = format!("the host key of `{}:22 through node01` has changed", site.lab.address(2));
    for words in ["plan", "deploy", "ssh trust --yes"] {
        site.run(words).exits(1).says(&[&changed, &new, &place, "ssh-keygen -R"]);
        assert_eq!(hosts.known(), known);
    }
    site.run("health").exits(0).says(&[&new, RELAYED, "cluster is healthy"]);
    site.run("ssh trust").exits(1).says(&["CHANGED: ", "2 of 3 host keys are known"]);
    Members::of(site, 3).assert_healthy();
    // Follow the hint.
    let mut forget = Command::new("ssh-keygen");
    forget.args(["-R", &site.lab.address(2), "-f"]).arg(site.path("known_hosts"));
    assert!(forget.output().unwrap().status.success());
    site.run("ssh trust --yes --limit node02").exits(0).says(&[&new, "2 host keys are known"]);
    site.run("health").exits(0).says(&["cluster is healthy"]).never_says(&[RELAYED]);
}

pub fn certified_and_pinned_host_keys_need_no_known_hosts_line() {
    let mut hosts = UnknownHosts::up("");
    let ca = hosts.site.path("ca");
    let mut keygen = Command::new("ssh-keygen");
    assert!(keygen.args(["-q", "-t", "ecdsa", "-N", "", "-f"]).arg(&ca).status().unwrap().success());
    let ca_line = fs::read_to_string(ca.with_extension("pub")).unwrap();
    let network = hosts.site.lab.address(0).rsplit_once('.').unwrap().0.to_owned();
    let authority = format!("@cert-authority {network}.* {ca_line}");
    for host in 1..=3 {
        certify(&hosts.site, host, &hosts.site.lab.address(host), "-1h:+1h");
    }
    hosts.site.write_file("known_hosts", &authority);
    hosts.site.run("plan --detailed-exitcode").exits(10);
    let certified = "certified by the authority of ";
    let ran = hosts.site.run("ssh trust").exits(0).says(&[certified, "3 host keys are known"]);
    assert_eq!(ran.stdout.matches(certified).count(), 3, "{ran:?}");
    assert_eq!(hosts.known(), authority);
    // An expired certificate, and one of another host.
    certify(&hosts.site, 2, &hosts.site.lab.address(2), "-2h:-1h");
    certify(&hosts.site, 3, &hosts.site.lab.address(2), "-1h:+1h");
    let other = format!("its certificate does not count: it is for {}", hosts.site.lab.address(2));
    hosts.site.run("plan").exits(1).says(&["its certificate does not count: it expired at 2", &other]);
    hosts.site.run("ssh trust").exits(2).says(&["new; its certificate does not count: it expired at 2", &other]);
    assert_eq!(hosts.known(), authority);
    // The host's own key may still be in known_hosts.
    let lines = format!("{authority}{}\n{}\n", hosts.line(2), hosts.line(3));
    hosts.site.write_file("known_hosts", &lines);
    hosts.site.run("plan --detailed-exitcode").exits(10);
    hosts.site.write_file("known_hosts", &format!("{lines}@revoked * {ca_line}"));
    hosts.site.run("plan").exits(1).says(&["is certified by ecdsa-sha2-nistp256 SHA256:", "which is revoked by `"]);

    // Keys that are pinned in the inventory. One of them has another type than the key that the host presents first.
    hosts.site.lab.read(
        "node03",
        "rm /etc/ssh/ssh_host_*cert*; ssh-keygen -q -t rsa -N '' -f /etc/ssh/ssh_host_rsa_key; \
         sed -i '/^HostCertificate/d' /etc/ssh/sshd_config; systemctl restart ssh",
    );
    let rsa = hosts.site.lab.read("node03", "ssh-keygen -lf /etc/ssh/ssh_host_rsa_key.pub");
    let (pin, rsa) = (hosts.fingerprint(2), rsa.split(' ').nth(1).unwrap().to_owned());
    let one = hosts.line(1);
    hosts.site.write_file("known_hosts", &format!("{one}\n"));
    let right = [format!(", host_key: \"{pin}\""), format!(", host_key: [\"{rsa}\"]")];
    hosts.write([&right[0], &right[1]]);
    hosts.site.run("plan --detailed-exitcode").exits(10);
    let ran = hosts.site.run("ssh trust").exits(0).says(&[&pin, &rsa, "3 host keys are known"]);
    assert_eq!(ran.stdout.matches("pinned in the inventory").count(), 2, "{ran:?}");
    hosts.write([&right[0], &right[0]]);
    let shown = hosts.fingerprint(3);
    let words = format!("it presents ssh-ed25519 {shown}, ssh-rsa {rsa}, but the inventory has {pin}");
    hosts.site.run("plan").exits(1).says(&[&words, "is not the one in the inventory"]);
    hosts.site.run("ssh trust --yes").exits(1).says(&["NOT PINNED: ", &words, "2 of 3 host keys are known"]);
    assert_eq!(hosts.known(), format!("{one}\n"));
}

/// Signs a host's key for this name, with the CA in the operator's folder.
fn certify(site: &Site, host: usize, principal: &str, validity: &str) {
    let key = site.lab.read(&node(host), "cat /etc/ssh/ssh_host_ed25519_key.pub");
    let name = format!("host{host}.pub");
    site.write_file(&name, &format!("{key}\n"));
    let mut keygen = Command::new("ssh-keygen");
    keygen.arg("-q").arg("-s").arg(site.path("ca")).args(["-h", "-I", "a host", "-n", principal, "-V", validity]);
    assert!(keygen.arg(site.path(&name)).status().unwrap().success());
    let certificate = fs::read_to_string(site.path(&format!("host{host}-cert.pub"))).unwrap();
    let script = format!(
        "echo '{}' >/etc/ssh/ssh_host_ed25519_key-cert.pub; sed -i '/^HostCertificate/d' /etc/ssh/sshd_config; \
         sed -i '1i HostCertificate /etc/ssh/ssh_host_ed25519_key-cert.pub' /etc/ssh/sshd_config; systemctl restart ssh",
        certificate.trim_end()
    );
    site.lab.read(&node(host), &script);
}
