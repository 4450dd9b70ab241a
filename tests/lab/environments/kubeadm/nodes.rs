//! Three control-plane nodes that `kubeadm init` and `kubeadm join` have made, seen through `kubectl`.

use crate::adoption::adopt;
use crate::fixture::{Lab, releases, skip};
use crate::members::node;
use crate::site::Site;
use crate::versions::newest_of;
use crate::waiting::eventually;
use std::process::{Command, Output};
use std::time::Duration;

pub const ALL: [usize; 3] = [1, 2, 3];
pub const PATIENCE: Duration = Duration::from_secs(240);
const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/kubeadm");

/// Removes the control groups and the folders that the kubelets have beside the lab's own.
struct Cleanup(u8);

impl Drop for Cleanup {
    fn drop(&mut self) {
        if std::thread::panicking() {
            crate::fixture::save_journals(self.0);
        }
        if std::env::var_os("ETCD_HA_LAB_KEEP").is_none() {
            let _ = Command::new(SCRIPT).arg("down").env("LAB_ID", self.0.to_string()).output();
        }
    }
}

fn run_script(lab: &Lab, words: &str) {
    let mut command = Command::new(SCRIPT);
    command.args(words.split(' ')).env("LAB_ID", lab.id().to_string()).env("LAB_ARCHIVES", releases());
    let output = command.output().unwrap();
    assert!(output.status.success(), "kubeadm {words}: {}", String::from_utf8_lossy(&output.stderr));
}

pub struct Nodes {
    // Dropped first, while the lab's ID is still taken.
    _cleanup: Cleanup,
    pub site: Site,
}

impl Nodes {
    pub fn adopted() -> Self {
        eprintln!("{}", crate::targets::tier::NEEDS_CGROUPS_V1);
        let obstacle = Command::new(SCRIPT).arg("obstacle").output().unwrap().stdout;
        if !obstacle.is_empty() {
            skip(String::from_utf8_lossy(&obstacle).trim());
        }
        let has_3_6 = crate::versions::at_hand().iter().any(|version| version.minor == 6);
        let version = newest_of(if has_3_6 { 6 } else { 5 });
        let lab = Lab::empty();
        let cleanup = Cleanup(lab.id());
        run_script(&lab, &format!("up {version}"));
        let nodes = Self { _cleanup: cleanup, site: Site::on(lab, 3) };
        std::fs::remove_file(nodes.site.path("lab.yaml")).unwrap();
        nodes.wait_for_api_servers();
        adopt(&nodes.site, "").says(&["Adopted for backups, repairs and restores"]);
        nodes
    }

    pub fn script(&self, words: &str) {
        run_script(&self.site.lab, words);
    }

    #[track_caller]
    pub fn on(&self, host: usize, script: &str) -> String {
        self.site.lab.read(&node(host), script)
    }

    /// The beginning of a command that asks the host's own API server.
    pub fn kubectl_of(&self, host: usize) -> String {
        format!("kubectl --kubeconfig /etc/kubernetes/admin.conf --server https://{}:6443", self.site.lab.address(host))
    }

    pub fn try_kubectl(&self, host: usize, arguments: &str) -> Output {
        self.site.lab.exec(&node(host), &format!("{} --request-timeout 20s {arguments}", self.kubectl_of(host)))
    }

    #[track_caller]
    pub fn kubectl(&self, host: usize, arguments: &str) -> String {
        let output = self.try_kubectl(host, arguments);
        assert!(output.status.success(), "kubectl {arguments} on {host}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    pub fn wait_for_api_servers(&self) {
        for host in ALL {
            eventually("the API server is ready", PATIENCE, || {
                self.try_kubectl(host, "get --raw /readyz").status.success()
            });
        }
    }

    /// Creates a secret in the namespace `shop`, which has no others.
    pub fn create(&self, name: &str) {
        self.kubectl(1, &format!("-n shop create secret generic {name}"));
    }

    /// Each API server takes a write at once, and has exactly these secrets in etcd and in its cache.
    #[track_caller]
    pub fn assert_all_serve(&self, names: &[&str]) {
        for host in ALL {
            self.kubectl(host, &format!("annotate --overwrite namespace default by={host}"));
            for query in ["", "?resourceVersion=0"] {
                let list = self.kubectl(host, &format!("get --raw '/api/v1/namespaces/shop/secrets{query}'"));
                let list: serde_json::Value = serde_json::from_str(&list).unwrap();
                let items = list["items"].as_array().unwrap().iter();
                let found: Vec<&str> = items.map(|item| item["metadata"]["name"].as_str().unwrap()).collect();
                assert_eq!(found, names, "host {host}, list{query}");
            }
        }
    }

    /// The name, mode and digest of each file in the kubelets' folders, and of each parked file.
    pub fn manifests(&self) -> [String; 3] {
        let list = "cd /etc/kubernetes; find manifests etcd-ha-parked -type f -printf '%m ' -exec sha256sum {} ';' 2>/dev/null | sort";
        ALL.map(|host| self.on(host, list))
    }

    pub fn lose_data(&self, host: usize) {
        self.on(host, "pkill -STOP -x etcd; rm -rf /var/lib/etcd/member; pkill -KILL -x etcd");
    }

    /// Asks the member on the first host with its pod's own etcdctl.
    pub fn etcdctl(&self, arguments: &str) -> String {
        let login = "--cacert ca.crt --cert server.crt --key server.key";
        self.on(
            1,
            &format!(
                "cd /etc/kubernetes/pki/etcd; /proc/$(pgrep -x etcd)/root/usr/local/bin/etcdctl {login} {arguments}"
            ),
        )
    }

    pub fn count_voters(&self) -> usize {
        self.etcdctl("member list").lines().filter(|line| line.ends_with("false")).count()
    }
}
