//! The files on the user's machine, which need not be the team's current ones.

use super::Combination;
use crate::adoption::{edit, inventory};
use crate::copies::expire_admin;
use crate::members::node;
use crate::site::{Site, shell};
use std::cell::Cell;

/// What a colleague deploys after the copy was made.
const SETTING: &str = "max-txn-ops: 200";

pub struct Controller<'a> {
    site: &'a Site,
    combination: Combination<'a>,
    /// Whether all members have had the colleague's setting, and whether they have refused the client `gone`.
    has_setting: bool,
    has_locked_out: bool,
    is_current: Cell<bool>,
}

impl<'a> Controller<'a> {
    /// Makes the old copy, after which a colleague changes a setting and locks a client out.
    pub fn prepare(site: &'a Site, combination: Combination<'a>) -> Self {
        let has_setting = combination.controller == "old-copy" && combination.origin != "layout-1";
        let has_locked_out = has_setting && combination.protocols != "http";
        if has_locked_out {
            site.run("certs issue --name gone").exits(0);
        }
        shell(&site.path(""), "mkdir old; cp -a lab.yaml old; [ ! -e lab.pki ] || cp -a lab.pki old");
        if has_setting {
            let text = inventory(site);
            match text.lines().find(|line| line.starts_with("  settings:")) {
                Some("  settings:") => edit(site, "\n  settings:\n", &format!("\n  settings:\n    {SETTING}\n")),
                Some(line) => edit(site, line, &line.replacen('{', &format!("{{ {SETTING},"), 1)),
                None => edit(site, "\netcd:\n", &format!("\netcd:\n  settings: {{ {SETTING} }}\n")),
            }
            site.run("deploy").exits(0);
        }
        if has_locked_out && combination.host == 1 && combination.half_done != "rotation" {
            site.run("certs rotate-ca").exits(0);
            site.run("certs rotate-ca --finish --yes").exits(0);
        } else if has_locked_out {
            site.run("certs revoke gone").exits(0);
        }
        Self { site, combination, has_setting, has_locked_out, is_current: Cell::new(true) }
    }

    fn shell(&self, script: &str) {
        shell(&self.site.path(""), script);
    }

    /// Gives the user these files.
    pub fn begin(&self) {
        self.shell("mkdir team; for file in lab.yaml lab.pki password; do [ ! -e $file ] || cp -a $file team; done");
        match self.combination.controller {
            "old-copy" => self.shell("rm -rf lab.pki; cp -a old/* ."),
            "no-folder" => self.shell("rm -r lab.pki"),
            "wrong-password" => self.shell("echo former >password"),
            "expired-admin" => return expire_admin(self.site),
            _ => return,
        }
        self.is_current.set(false);
    }

    /// Gets the team's files if the advice asks for that, unless they are lost.
    pub fn mend(&self, advice: &str) -> bool {
        let is_asked = ["correct the password", "current PKI folder", "get the current one"]
            .iter()
            .any(|words| advice.contains(words));
        let mends = is_asked && !self.is_current.get() && self.combination.controller != "no-folder";
        if mends {
            self.use_current_files();
        }
        mends
    }

    fn use_current_files(&self) {
        self.shell("rm -rf lab.pki; cp -a team/* .");
        self.is_current.set(true);
    }

    /// Checks that these commands have undone nothing, and returns to the team's files.
    pub fn end(&self, commands: &[String]) {
        let has_run = |words: &str| commands.iter().any(|command| command.lines().next().unwrap().contains(words));
        let hosts: Vec<usize> = (1..=3).filter(|host| inventory(self.site).contains(&node(*host))).collect();
        let members = self.combination.members(self.site);
        for host in hosts.iter().filter(|_| self.has_setting && !has_run("deploy")) {
            assert_eq!(members.variable(*host, "ETCD_MAX_TXN_OPS").as_deref(), Some("200"), "{commands:#?}");
        }
        if self.is_current.get() || has_run("rotate-ca") {
            return;
        }
        // It may refuse, or apply the old inventory.
        self.site.run("deploy");
        let old = |name: &str| self.site.path("old/lab.pki/clients").join(name);
        for host in hosts.iter().filter(|_| self.has_locked_out) {
            let answer =
                members.tls(*host, 2379, Some((old("gone.pem"), old("gone-key.pem"))), "GET /version HTTP/1.0\r\n\r\n");
            assert!(!answer.contains("etcdserver"), "the client is back after {commands:#?}");
        }
        self.use_current_files();
        if hosts.len() < 3 {
            self.site.run("deploy").exits(0);
        }
    }
}
