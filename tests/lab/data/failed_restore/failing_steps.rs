//! Makes a step of the scripts on the hosts fail.

use crate::members::node;
use crate::site::Site;
use common::shell::quote;
use std::collections::BTreeSet;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Manner {
    Once,
    ForGood,
    Hangs,
}

pub struct FailingSteps<'a> {
    site: &'a Site,
    /// The steps that have failed so far.
    pub failed: BTreeSet<String>,
}

impl<'a> FailingSteps<'a> {
    /// Puts stand-ins before the programs with which the scripts change files and units.
    pub fn install(site: &'a Site) -> Self {
        let script = format!(
            "printf %s {} >/usr/local/bin/mv; chmod 755 /usr/local/bin/mv
            for program in rm ln cp mkdir truncate tee dd systemctl; do /usr/bin/ln -s mv /usr/local/bin/$program; done",
            quote(include_str!("fail_step.sh"))
        );
        for host in 1..=3 {
            site.lab.read(&node(host), &script);
        }
        Self { site, failed: BTreeSet::new() }
    }

    /// Has the first step fail that begins with `wanted`.
    pub fn arm(&self, hosts: &[usize], wanted: &str, manner: Manner) {
        self.write_state(hosts, wanted, "", manner);
    }

    /// Has the first step fail that has not failed before.
    pub fn arm_next(&self, hosts: &[usize], manner: Manner) {
        let spared: Vec<&str> = self.failed.iter().map(String::as_str).collect();
        self.write_state(hosts, "", &spared.join("\n"), manner);
    }

    fn write_state(&self, hosts: &[usize], wanted: &str, spared: &str, manner: Manner) {
        let manner = match manner {
            Manner::Once => "once",
            Manner::ForGood => "for-good",
            Manner::Hangs => "hangs",
        };
        let (wanted, spared) = (quote(wanted), quote(spared));
        let script = format!(
            "mkdir -m 777 /run/failing; cd /run/failing; umask 022
            printf %s {wanted} >wanted; printf '%s\\n' {spared} >spared; echo {manner} >manner"
        );
        for &host in hosts {
            self.site.lab.read(&node(host), &script);
        }
    }

    pub fn has_failed_on(&self, host: usize) -> bool {
        self.site.lab.exec(&node(host), "test -e /run/failing/failed").status.success()
    }

    /// Lets all steps work again. Returns the steps that have failed meanwhile.
    pub fn disarm(&mut self) -> BTreeSet<String> {
        let script = "cat /run/failing/failed 2>/dev/null; rm -rf /run/failing";
        let mut steps: BTreeSet<String> = (1..=3).map(|host| self.site.lab.read(&node(host), script)).collect();
        steps.remove("");
        self.failed.extend(steps.clone());
        steps
    }
}
