//! Checks a cluster with etcdctl, systemd and OpenSSL, without `etcd-ha`.

use crate::site::Site;
use serde_json::Value;
use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

/// The members of a site's cluster, and the paths of their files.
#[derive(Clone)]
pub struct Members<'a> {
    pub site: &'a Site,
    pub hosts: Vec<usize>,
    pub bin: &'static str,
    pub config: &'static str,
    /// The PKI folder on the controller.
    pub pki: PathBuf,
    /// The protocol with which the checks call them.
    pub scheme: &'static str,
    /// Further flags of etcdctl over TLS, such as a login.
    pub flags: &'static str,
}

impl<'a> Members<'a> {
    /// The members on the first hosts, with the default paths.
    pub fn of(site: &'a Site, hosts: usize) -> Self {
        Self {
            site,
            hosts: (1..=hosts).collect(),
            bin: "/usr/local/bin",
            config: "/etc/etcd",
            pki: site.path("lab.pki"),
            scheme: "https",
            flags: "",
        }
    }

    pub fn endpoint(&self, host: usize) -> String {
        format!("{}://{}:2379", self.scheme, self.site.lab.name(host))
    }

    fn endpoints(&self) -> String {
        self.hosts.iter().map(|&host| self.endpoint(host)).collect::<Vec<_>>().join(",")
    }

    /// The etcdctl command line for a host's shell, with the host's certificate.
    fn etcdctl_with(&self, endpoints: &str) -> String {
        let Self { bin, config, flags, .. } = self;
        if self.scheme == "http" {
            return format!("{bin}/etcdctl --endpoints {endpoints}");
        }
        format!(
            "{bin}/etcdctl --endpoints {endpoints} --cacert {config}/active/ssl/ca.pem \
             --cert {config}/active/ssl/server.pem --key {config}/active/ssl/server-key.pem {flags}"
        )
    }

    /// Runs etcdctl on a host against its own member. Panics if it fails.
    #[track_caller]
    pub fn etcdctl(&self, host: usize, words: &str) -> String {
        let etcdctl = self.etcdctl_with(&self.endpoint(host));
        self.site.lab.read(&node(host), &format!("{etcdctl} {words}"))
    }

    /// The command line of [`Members::etcdctl`], for use in scripts.
    pub fn etcdctl_line(&self, host: usize) -> String {
        self.etcdctl_with(&self.endpoint(host))
    }

    /// Runs etcdctl against all members.
    #[track_caller]
    fn etcdctl_all(&self, words: &str) -> String {
        let etcdctl = self.etcdctl_with(&self.endpoints());
        self.site.lab.read(&node(self.hosts[0]), &format!("{etcdctl} {words}"))
    }

    /// The host of the leader.
    #[track_caller]
    pub fn leader(&self) -> usize {
        let status: Value = serde_json::from_str(&self.etcdctl_all("endpoint status -w json")).unwrap();
        let leading = |one: &&Value| one["Status"]["leader"] == one["Status"]["header"]["member_id"];
        let leaders: Vec<_> = status.as_array().unwrap().iter().filter(leading).collect();
        assert_eq!(leaders.len(), 1, "not one leader: {status}");
        let endpoint = leaders[0]["Endpoint"].as_str().unwrap();
        *self.hosts.iter().find(|&&host| self.endpoint(host) == endpoint).unwrap()
    }

    /// The path of the binary that etcd runs from.
    #[track_caller]
    pub fn binary(&self, host: usize) -> String {
        self.site.lab.read(&node(host), "readlink /proc/$(systemctl show etcd -p MainPID --value)/exe")
    }

    /// Checks that the cluster has exactly these members, all of them voters, with one leader and the same data. Checks
    /// reads and writes through each member, and that etcd starts at boot.
    #[track_caller]
    pub fn assert_healthy(&self) {
        let list = self.etcdctl_all("member list");
        let mut names = BTreeSet::new();
        for line in list.lines() {
            let fields: Vec<_> = line.split(", ").collect();
            assert!(fields[1] == "started" && fields[5] == "false", "not a started voter: {line}");
            let has_only_tls = fields[4].starts_with("https://") && !fields[4].contains("http://");
            assert!(has_only_tls || self.scheme == "http", "{line}");
            names.insert(fields[2].to_owned());
        }
        assert_eq!(names, self.hosts.iter().map(|&host| node(host)).collect(), "unexpected members");

        let status: Value = serde_json::from_str(&self.etcdctl_all("endpoint status -w json")).unwrap();
        let leaders: BTreeSet<_> =
            status.as_array().unwrap().iter().map(|one| one["Status"]["leader"].as_u64()).collect();
        assert!(leaders.len() == 1 && !leaders.contains(&None), "not one leader for all: {status}");
        self.leader();

        // An earlier check may have been with other members.
        self.etcdctl(self.hosts[0], "del whole/ --prefix");
        for &host in &self.hosts {
            self.etcdctl(host, &format!("put whole/{host} {}", node(host)));
        }
        for &host in &self.hosts {
            let got = self.etcdctl(host, "get whole/ --prefix --print-value-only");
            let mut got: Vec<_> = got.lines().collect();
            got.sort_unstable();
            assert_eq!(got, names.iter().map(String::as_str).collect::<Vec<_>>(), "through {}", node(host));
        }
        self.assert_same_data();
        for &host in &self.hosts {
            let state = self.site.lab.read(&node(host), "systemctl is-enabled etcd; systemctl is-active etcd");
            assert_eq!(state, "enabled\nactive", "{}", node(host));
        }
    }

    /// Checks that all members have the same hash of all keys and revisions.
    #[track_caller]
    pub fn assert_same_data(&self) {
        let hashes: Value = serde_json::from_str(&self.etcdctl_all("endpoint hashkv -w json")).unwrap();
        let hashes = hashes.as_array().unwrap();
        assert_eq!(hashes.len(), self.hosts.len());
        let kinds: BTreeSet<_> = hashes.iter().map(|one| one["HashKV"]["hash"].as_u64()).collect();
        assert!(kinds.len() == 1 && !kinds.contains(&None), "the members' data differ: {hashes:?}");
    }

    /// An environment variable of the running etcd.
    #[track_caller]
    pub fn variable(&self, host: usize, name: &str) -> Option<String> {
        let environment = "tr '\\0' '\\n' </proc/$(systemctl show etcd -p MainPID --value)/environ";
        let environment = self.site.lab.read(&node(host), environment);
        environment.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('=').map(str::to_owned))
    }

    /// Checks an environment variable of etcd on every member.
    #[track_caller]
    pub fn assert_variable(&self, name: &str, value: Option<&str>) {
        for &host in &self.hosts {
            assert_eq!(self.variable(host, name).as_deref(), value, "{name} on {}", node(host));
        }
    }

    /// When the member last became unready, and when it became ready again, in microseconds of the monotonic clock. All
    /// hosts of a lab share this clock.
    #[track_caller]
    pub fn last_pause(&self, host: usize) -> (u64, u64) {
        let show = "systemctl show etcd -p ActiveExitTimestampMonotonic -p ActiveEnterTimestampMonotonic";
        let show = self.site.lab.read(&node(host), show);
        let value = |name: &str| {
            let line = show.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
            line.unwrap().parse().unwrap()
        };
        (value("ActiveExitTimestampMonotonic"), value("ActiveEnterTimestampMonotonic"))
    }

    /// Sends a request over TLS with OpenSSL's client, and returns its whole output. `certificate` contains the paths
    /// of a certificate and its key.
    pub fn tls(&self, host: usize, port: u16, certificate: Option<(PathBuf, PathBuf)>, request: &str) -> String {
        self.tls_of(&[], host, port, certificate, request)
    }

    /// The same with further options of `openssl s_client`.
    pub fn tls_of(
        &self,
        flags: &[&str],
        host: usize,
        port: u16,
        certificate: Option<(PathBuf, PathBuf)>,
        request: &str,
    ) -> String {
        let mut command = Command::new("timeout");
        command.args(["10", "openssl", "s_client", "-quiet", "-verify_return_error", "-connect"]);
        command.arg(format!("{}:{port}", self.site.lab.address(host)));
        command
            .args(flags)
            .args(["-verify_ip", &self.site.lab.address(host)])
            .arg("-CAfile")
            .arg(self.pki.join("ca.pem"));
        if let Some((certificate, key)) = certificate {
            command.arg("-cert").arg(certificate).arg("-key").arg(key);
        }
        // The client waits for the response, after which etcd closes the connection.
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        // The server may reject the client before it reads the request.
        let _ = child.stdin.take().unwrap().write_all(request.as_bytes());
        let output = child.wait_with_output().unwrap();
        [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).concat()
    }

    /// The paths of the admin's certificate and key.
    pub fn admin(&self) -> Option<(PathBuf, PathBuf)> {
        Some((self.pki.join("admin.pem"), self.pki.join("admin-key.pem")))
    }
}

pub const HEALTH: &str = "GET /health HTTP/1.0\r\n\r\n";

/// The response to [`HEALTH`] without TLS, or an empty string if the connection fails.
pub fn plaintext(address: &str, port: u16) -> String {
    let address = format!("{address}:{port}").parse().unwrap();
    let Ok(mut stream) = TcpStream::connect_timeout(&address, Duration::from_secs(3)) else { return String::new() };
    stream.set_read_timeout(Some(Duration::from_secs(3))).unwrap();
    let mut said = Vec::new();
    let _ = stream.write_all(HEALTH.as_bytes()).and_then(|()| stream.read_to_end(&mut said));
    String::from_utf8_lossy(&said).into_owned()
}

pub fn node(host: usize) -> String {
    format!("node{host:02}")
}
