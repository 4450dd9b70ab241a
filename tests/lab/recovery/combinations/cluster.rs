//! Sets up the cluster of a combination, and interrupts a command on it.

use super::Combination;
use crate::adoption::{adopt, edit, inventory};
use crate::layout1;
use crate::members::{Members, node};
use crate::site::{Inventory, Site, local_etcdctl, shell};
use crate::versions::{at_hand, default_version, late_3_5, newest_of, version_of};
use semver::Version;
use std::collections::BTreeSet;

const PASSWORD: &str = "first";

/// Gives a member of ours a unit and files as a person would have written them. The CA's key lies beside the certificates.
const BY_HAND: &str =
    "set -e; umask 022; mkdir -p /srv/etcd/ssl; cp -L /etc/etcd/active/bin/etcd /etc/etcd/active/bin/etcdctl /srv/etcd
    if [ -e /etc/etcd/active/ssl/ca.pem ]; then cp -L /etc/etcd/active/ssl/* /srv/ctl/ca-key.pem /srv/etcd/ssl; fi
    grep ^ETCD_ /etc/etcd/active/etcd.conf | sed s,/etc/etcd/active/,/srv/etcd/, >/srv/etcd/options
    if [ -e /srv/ctl/open ]; then sed -i '/_CRL_FILE=/d; /_ALLOWED_CN=/d' /srv/etcd/options; fi
    if [ -e /srv/ctl/no-list ]; then sed -i /_CRL_FILE=/d /srv/etcd/options; fi
    printf '[Service]\\nType=notify\\nEnvironmentFile=/srv/etcd/options\\nExecStart=/srv/etcd/etcd\\nRestart=always\\n\
    [Install]\\nWantedBy=multi-user.target\\n' >/etc/systemd/system/etcd.service
    systemctl daemon-reload; systemctl restart etcd; rm -r /etc/etcd /opt/etcd /usr/local/bin/etcd*";

/// The newest release of each minor version at hand from 3.5 on.
pub fn versions() -> Vec<String> {
    let minors: BTreeSet<u64> = at_hand().iter().map(|version| version.minor).filter(|minor| *minor >= 5).collect();
    minors.into_iter().map(newest_of).collect()
}

impl Combination<'_> {
    fn version(&self) -> String {
        if self.version == "default" { default_version() } else { self.version.to_owned() }
    }

    /// The version before an upgrade.
    fn first_version(&self) -> String {
        match self.version().parse::<Version>().unwrap().minor {
            _ if self.half_done != "upgrade" => self.version(),
            5 => version_of("trixie"),
            6 => late_3_5(),
            minor => newest_of(minor - 1),
        }
    }

    /// Returns a healthy cluster.
    pub fn deploy(&self) -> Site {
        let site = Site::up_with(3, &self.first_version()).with_release();
        let tls = match self.protocols {
            "http" => "tls: { clients: http, peers: http }\n",
            "both" => "tls: { clients: both }\n",
            _ => "",
        };
        site.write(&Inventory { sections: tls.to_owned(), ..site.inventory(1..=3) });
        site.run("deploy").exits(0);
        let members = self.members(&site);
        if self.half_done == "peer-names" {
            (1..=3).for_each(|host| _ = site.lab.read(&node(host), "touch /srv/ctl/open"));
        }
        // A revocation list that a takeover finds counts as the user's own, and `certs revoke` refuses to replace it.
        if self.controller == "old-copy" || self.half_done == "revocation" {
            (1..=3).for_each(|host| _ = site.lab.read(&node(host), "touch /srv/ctl/no-list"));
        }
        match self.origin {
            "layout-1" => layout1::install(&site),
            "taken-over" => take_over(&site),
            _ => {}
        }
        if self.authentication != "open" {
            for words in [&format!("user add root:{PASSWORD}"), "user grant-role root root", "auth enable"] {
                members.etcdctl(1, words);
            }
            (1..=3).for_each(|host| _ = site.lab.read(&node(host), "touch /srv/ctl/login"));
        }
        if self.style == "confirm-always" {
            edit(&site, "hosts:\n", "confirm: always\nhosts:\n");
        }
        if self.authentication == "password" {
            shell(&site.path(""), &format!("umask 077; echo {PASSWORD} >password"));
            edit(&site, "hosts:\n", "auth: { user: root, password: { file: password } }\nhosts:\n");
        }
        site
    }

    /// Gives each host an etcdctl and the present admin certificate in a folder that no fault and no command touches.
    pub fn members<'a>(&self, site: &'a Site) -> Members<'a> {
        let script = format!(
            "set -e; for host in '{lab}'/node*/m; do to=$host/srv/ctl; mkdir -p $to/active/ssl; cp '{etcdctl}' $to/program
              printf '#!/bin/sh\\n[ ! -e /srv/ctl/login ] || export ETCDCTL_USER=root:{PASSWORD}\\nexec /srv/ctl/program \"$@\"\\n' >$to/etcdctl
              chmod +x $to/etcdctl
              if [ -e lab.pki/admin.pem ]; then
                cp lab.pki/ca.pem $to/active/ssl; [ ! -e lab.pki/ca-key.pem ] || cp lab.pki/ca-key.pem $to
                cp lab.pki/admin.pem $to/active/ssl/server.pem; cp lab.pki/admin-key.pem $to/active/ssl/server-key.pem
              fi
            done",
            lab = site.lab.folder().display(),
            etcdctl = local_etcdctl(site).display(),
        );
        shell(&site.path(""), &script);
        let scheme = if self.protocols == "tls" { "https" } else { "http" };
        Members { bin: "/srv/ctl", config: "/srv/ctl", scheme, ..Members::of(site, 3) }
    }

    /// Kills a command once it has changed the first member.
    pub fn leave_half_done(&self, site: &Site) {
        // Without this, the stopover is a release that the lab may lack.
        let via =
            if self.version().starts_with("3.5.") { String::new() } else { format!(" --via {}", self.first_version()) };
        let (command, words) = match self.half_done {
            "upgrade" => (format!("upgrade {}{via}", self.version()), " confirm: changed"),
            "rotation" => ("certs rotate-ca -v".to_owned(), " restart: changed"),
            "revocation" => {
                site.run("certs issue --name app").exits(0);
                ("certs revoke app -v --forks 1".to_owned(), " activate_certificates: changed")
            }
            "peer-names" => ("deploy -v".to_owned(), " restart: changed"),
            "restore" => ("restore latest --yes-restore lab".to_owned(), "stop_for_swap: changed"),
            "move-to-tls" => {
                let text =
                    inventory(site).replace("tls:\n  clients: http\n  peers: http\n", "tls: { clients: both }\n");
                site.write_file("lab.yaml", &text.replace("{ clients: http, peers: http }", "{ clients: both }"));
                ("deploy".to_owned(), " move_member: changed")
            }
            "blocked-stop" => {
                let host = self.host % 3 + 1;
                crate::start_blocks::install_restarting_client(site, host);
                site.run(&format!("stop {}", node(host))).exits(0);
                return;
            }
            _ => return,
        };
        site.start(&command).kill_at(words);
    }
}

/// Makes the cluster one that a person has set up, adopts it, and takes it over into the default folders.
fn take_over(site: &Site) {
    (1..=3).for_each(|host| _ = site.lab.read(&node(host), BY_HAND));
    let has_ca = !inventory(site).contains("clients: http");
    shell(&site.path(""), "rm -rf lab.yaml lab.pki state");
    adopt(site, if has_ca { "--take-ca-key" } else { "" });
    let text = inventory(site).replace("/etc/etcd-ha", "/etc/etcd").replace("/opt/etcd-ha", "/opt/etcd");
    site.write_file("lab.yaml", &text);
    site.run("deploy --take-over").exits(0).is_healthy(3);
}

/// Makes any healthy cluster with TLS look as if set up by hand, adopts it, and takes it over.
pub fn set_up_by_hand_and_take_over(site: &Site) {
    let script = format!(
        "for host in '{}'/node0*/m; do install -D -t $host/srv/ctl lab.pki/ca-key.pem; done",
        site.lab.folder().display()
    );
    shell(&site.path(""), &script);
    take_over(site);
}
