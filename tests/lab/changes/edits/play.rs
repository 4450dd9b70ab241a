//! Plays edits: plan, deploy, empty plan, rollback, old inventory.

use super::client::{RunningClient, Use, second, working_uses};
use super::stage::Stage;
use super::table::{Edit, Outcome, Rollback};
use crate::site::{Ran, assert_same_files};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;

/// Advice that no edit of the table deserves.
const FALSE_ALARMS: [&str; 4] =
    ["does not reach the client port", "more change", "cannot open a new connection", "already down"];

/// The events about clients in the JSON of a run.
fn effects_in(ran: &Ran) -> Vec<Value> {
    let events = ran.stdout.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    events.filter(|event| event["event"] == "client_effect").collect()
}

/// Whether an announcement of this kind covers the use.
fn is_announced(effects: &[Value], kind: &str, one: &Use) -> bool {
    let (scheme, port) = (one.url.split(':').next().unwrap(), one.url.rsplit(':').next().unwrap());
    let words = [one.url.clone(), format!("{scheme}://0.0.0.0:{port}")];
    let mut messages =
        effects.iter().filter(|effect| effect["kind"] == kind).map(|effect| effect["message"].to_string());
    messages.any(|message| words.iter().chain(&one.needs).any(|words| message.contains(words)))
}

#[track_caller]
fn assert_no_surprise(before: &BTreeSet<Use>, after: &BTreeSet<Use>, effects: &[Value]) {
    for lost in before.difference(after) {
        assert!(is_announced(effects, "loss", lost), "{lost:?} no longer works, and the plan had {effects:#?}");
    }
    let address = |one: &Use| one.url.split_once("://").unwrap().1.to_owned();
    for new in after.difference(before).filter(|new| new.lacks_credentials) {
        let was_open = before.iter().any(|old| old.lacks_credentials && address(old) == address(new));
        assert!(was_open || is_announced(effects, "opening", new), "{new:?} works now, and the plan had {effects:#?}");
    }
}

impl Stage<'_> {
    /// Makes these edits at once, and takes them back.
    pub fn play(&self, edits: &[&Edit]) -> Outcome {
        let outcome = self.play_on_base(edits);
        self.remove_declared_users();
        outcome
    }

    /// The next edit begins with an inventory that lacks these clients, which a deploy refuses while their users exist.
    fn remove_declared_users(&self) {
        let mut inventory: Value = serde_json::from_slice(&fs::read(self.site.path("lab.yaml")).unwrap()).unwrap();
        let Some(clients) = inventory.get_mut("clients").and_then(Value::as_object_mut) else { return };
        for entry in clients.values_mut() {
            entry["absent"] = true.into();
        }
        self.site.write_file("lab.yaml", &inventory.to_string());
        self.site.run("deploy").exits(0);
    }

    fn play_on_base(&self, edits: &[&Edit]) -> Outcome {
        let site = self.site;
        let bases: Vec<&Value> = edits.iter().map(|edit| &edit.base).collect();
        let old = self.inventory(&bases);
        if fs::read_to_string(site.path("lab.yaml")).unwrap() != old {
            site.write_file("lab.yaml", &old);
            // The base is only the set-up, and the test's client starts after it.
            site.run("deploy --cut-off-clients").exits(0);
        }
        let uses_second = edits.iter().any(|edit| edit.client_uses_second);
        let addresses = [1, 2, 3].map(|host| if uses_second { second(site, host) } else { site.lab.address(host) });
        let client = RunningClient::start(site, &addresses);
        let all: Vec<&Value> = bases.into_iter().chain(edits.iter().map(|edit| &edit.edit)).collect();
        site.write_file("lab.yaml", &self.inventory(&all));
        let plan = site.run_with("plan -i lab.yaml --cut-off-clients --detailed-exitcode");
        if let [edit] = edits {
            for words in edit.says.iter().map(|words| self.fill(words, 0)) {
                assert!(plan.contains(&words), "expected {words:?}\n{}", plan.report());
            }
        }
        let outcome = match plan.code {
            Some(0) => Outcome::Unnoticed,
            Some(10) => return self.deploy_and_roll_back(edits, &plan, client, &old),
            _ => {
                eprintln!("{}", plan.report());
                self.assert_refused("deploy --cut-off-clients", plan.code.unwrap());
                Outcome::Refused
            }
        };
        site.write_file("lab.yaml", &old);
        client.assert_undisturbed();
        outcome
    }

    #[track_caller]
    fn assert_refused(&self, command: &str, code: i32) {
        let before = self.site.host_states(1..=3);
        self.site.run(command).exits(code);
        self.site.assert_unchanged(&before);
    }

    fn deploy_and_roll_back(&self, edits: &[&Edit], plan: &Ran, client: RunningClient, old: &str) -> Outcome {
        let site = self.site;
        let (uses, running, pids) = (working_uses(site, self.has_auth), self.running(), site.pids());
        assert!(uses.len() >= 5, "{uses:?}");
        let effects =
            if plan.contains("this affects clients") { effects_in(&site.run("plan -o json")) } else { Vec::new() };
        assert!(
            effects.iter().all(|effect| plan.stdout.contains(effect["message"].as_str().unwrap())),
            "{}",
            plan.report()
        );
        let cuts_off = effects.iter().any(|effect| effect["cuts_off"] == true);
        if cuts_off {
            self.assert_refused("deploy", 4);
        }
        site.run(if cuts_off { "deploy --cut-off-clients" } else { "deploy" }).exits(0).never_says(&FALSE_ALARMS);
        site.run("plan --detailed-exitcode").exits(0);
        assert_no_surprise(&uses, &working_uses(site, self.has_auth), &effects);
        assert!(site.run("backup list").exits(0).stdout.contains("lab-2"), "the backup is not found");
        assert!(site.run("history").exits(0).stdout.matches("deploy").count() > 1, "the history is not found");
        if edits.iter().any(|edit| edit.rollback == Rollback::Refused) {
            self.assert_refused("rollback", 4);
        } else {
            self.roll_back(edits, &running, old);
            assert_eq!(working_uses(site, self.has_auth), uses);
        }
        if edits.iter().all(|edit| edit.restarts == Some(false)) {
            assert_eq!(site.pids(), pids, "a member was restarted");
        }
        if !cuts_off && !plan.contains("lose the login by client certificate") {
            client.assert_undisturbed();
        }
        match (cuts_off, effects.is_empty()) {
            (true, _) => Outcome::CutOff,
            (false, false) => Outcome::Announced,
            (false, true) => Outcome::Unnoticed,
        }
    }

    /// Checks that the hosts run what they did before, and that the old inventory restarts nothing.
    fn roll_back(&self, edits: &[&Edit], before: &[String], old: &str) {
        let site = self.site;
        let ignored_certificates = edits.iter().any(|edit| edit.base["tls"]["client_certificates"] == "ignore");
        let mut rollback = "rollback";
        if self.has_auth && ignored_certificates {
            // The rollback ends the login of the client that `certs issue` has recorded.
            self.assert_refused(rollback, 4);
            rollback = "rollback --cut-off-clients";
        }
        site.run(rollback).exits(0).is_healthy(3).says(&["This undoes the deploy of"]);
        let keeps_job = edits.iter().any(|edit| edit.rollback == Rollback::KeepsJob);
        let moves =
            edits.iter().any(|edit| ["address", "peer_address"].iter().any(|key| edit.edit["each"][key] == "$SECOND"));
        let compared = |text: &str| {
            // In the rollback, the members need the address that they leave in their certificates.
            let left = (1..=3).filter(|_| moves).map(|host| format!(", IP Address:{}", second(site, host)));
            let text = left.fold(text.to_owned(), |text, address| text.replace(&address, ""));
            text.lines().filter(|line| !(keeps_job && line.contains("/backup-job/"))).collect::<Vec<_>>().join("\n")
        };
        for (before, now) in before.iter().zip(self.running()) {
            assert_same_files(&compared(before), &compared(&now));
        }
        let pids = site.pids();
        site.write_file("lab.yaml", old);
        let ran = site.run("deploy").exits(0).is_healthy(3);
        assert_eq!(site.pids(), pids, "{}", ran.report());
    }
}
