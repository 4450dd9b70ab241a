//! The user of a combination, who types only the commands that `repair` or `explain` print.

use crate::site::Site;
use crate::terminal::Terminal;
use crate::waiting::eventually;
use serde_json::Value;
use std::time::Duration;

const REPAIR: &str = "repair -i lab.yaml";
/// The commands that change the cluster.
const CHANGING: [&str; 11] = [
    "adopt",
    "repair",
    "deploy",
    "upgrade",
    "rollback",
    "remove",
    "replace",
    "restore",
    "recover",
    "maintain",
    "certs rotate-ca",
];

pub struct User<'a> {
    site: &'a Site,
    style: &'a str,
    adviser: &'a str,
    /// The commands that have run, except for a repair that only listed its choices.
    pub commands: Vec<String>,
    /// What `repair` has printed for a person, if that was the last command.
    choices: Option<String>,
}

pub struct Advice {
    pub text: String,
    /// The first command that changes the cluster, without `etcd-ha`.
    command: Option<String>,
}

impl Advice {
    pub fn has_command(&self) -> bool {
        self.command.is_some()
    }

    pub fn names(&self, host: &str) -> bool {
        let mentions = [format!("{host}: "), format!("\"host\":\"{host}\""), format!("does not reach `{host}`")];
        mentions.iter().any(|words| self.text.contains(words))
    }
}

impl<'a> User<'a> {
    pub fn new(site: &'a Site, style: &'a str, adviser: &'a str) -> Self {
        Self { site, style, adviser, commands: Vec::new(), choices: None }
    }

    /// What `explain` says about faults, or else about notices.
    fn explained(&self, faults: bool) -> (Option<i32>, Advice) {
        let ran = self.site.run("explain --output json");
        let findings = ran.stdout.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        let findings: Vec<Value> = findings.filter(|finding| finding["fault"] == faults).collect();
        let lines = findings.iter().flat_map(|finding| finding["next"].as_array().unwrap());
        let lines = lines.filter_map(|step| step["type"].as_str()?.strip_prefix("etcd-ha "));
        let lines: Vec<&str> = lines.filter(|line| CHANGING.iter().any(|name| line.starts_with(name))).collect();
        // A repair loses nothing, so it comes before any choice.
        let command =
            lines.iter().find(|line| line.starts_with(REPAIR)).or(lines.first()).map(|line| (*line).to_owned());
        let text = findings.iter().map(|finding| format!("{finding}\n")).collect::<String>() + &ran.stderr;
        (ran.code, Advice { text, command })
    }

    /// `None` if the cluster is healthy.
    pub fn advice(&mut self) -> Option<Advice> {
        if let Some(text) = self.choices.take() {
            let after = |words: &str| text.split(words).nth(1).and_then(|rest| rest.split('`').next());
            let adopt = after("by hand: `etcd-ha adopt ").map(|rest| format!("adopt {rest}"));
            let command = after("choice: `etcd-ha ").or(adopt.as_deref());
            return Some(Advice { command: command.map(str::to_owned), text });
        }
        let (code, mut advice) = self.explained(true);
        // The last error may name a fault that shows only once a restore begins.
        advice.text += self.commands.last().map_or("", String::as_str);
        if code == Some(0) && self.site.run("status").code == Some(0) {
            return None;
        }
        let asks_repair = self.adviser == "repair";
        Some(if asks_repair { Advice { text: String::new(), command: Some(REPAIR.to_owned()) } } else { advice })
    }

    pub fn follow(&mut self, advice: &Advice) {
        let Some(command) = advice.command.as_deref() else {
            // The advice is to wait, or systemd is about to start the member again.
            let has_changed = || {
                let (code, now) = self.explained(true);
                code == Some(0) || now.command.is_some()
            };
            assert_eq!(self.adviser, "explain", "no command after {:#?}:\n{}", self.commands, advice.text);
            return eventually(&format!("this ends by itself: {}", advice.text), Duration::from_secs(60), has_changed);
        };
        let (code, output) = self.run(command);
        self.choices = output.split("Choose a step").nth(1).map(str::to_owned);
        // A user who asks `repair` has not been told to.
        let lists_takeover =
            advice.text.is_empty() && self.choices.as_ref().is_some_and(|choices| choices.contains("--take-over"));
        assert!(
            lists_takeover || !matches!(code, Some(2 | 4)),
            "`{command}` is refused:\n{output}\nThe advice was:\n{}",
            advice.text
        );
        if self.choices.is_none() || output.contains("repair: ") {
            self.commands.push(format!("{command}: {code:?}\n{output}"));
        }
    }

    /// Returns the exit code and the output.
    fn run(&self, command: &str) -> (Option<i32>, String) {
        if command.starts_with("adopt") {
            let ran = self.site.run_with(command);
            return (ran.code, ran.report());
        }
        let consent = match command.split(' ').next() {
            Some("restore" | "recover") => "--yes-restore lab",
            _ if command.ends_with("--finish") => "--yes",
            _ => "",
        };
        if ["terminal", "confirm-always"].contains(&self.style) {
            let pipe = if self.style == "terminal" { "" } else { "2>&1 | tee screen.log" };
            let line = common::shell::quote(&format!("etcd-ha {command} {pipe}"));
            let terminal = Terminal::open(self.site, &format!("bash -o pipefail -c {line}"));
            let (code, screen) = terminal.answer(&[("[Y/n] ", "y\n"), ("[y/N] ", "y\n"), (", to continue: ", "lab\n")]);
            // The terminal has broken long lines, and shows commands on lines of their own.
            let quoted =
                |line: &str| if line.starts_with("etcd-ha ") { format!("`{line}` ") } else { format!("{line} ") };
            let screen: String = screen.lines().map(str::trim).map(quoted).collect();
            return (code, screen.split_whitespace().collect::<Vec<_>>().join(" "));
        }
        let preview = self.style == "dry-run";
        let preview = preview.then(|| self.site.run_printed_line(&format!("{command} --dry-run")));
        let ran = self.site.run_printed_line(&format!("{command} {consent}"));
        if let Some(preview) = preview.filter(|_| ran.code == Some(0)) {
            preview.exits(0);
        }
        (ran.code, ran.report())
    }

    pub fn has_run(&self, words: &str) -> bool {
        self.commands.iter().any(|command| command.starts_with(words))
    }

    /// Waits until a host that a person has brought back answers.
    pub fn wait_for_hosts(&self) {
        let answer = || self.site.run_with("exec -i lab.yaml -- true").code == Some(0);
        eventually("all hosts answer", Duration::from_secs(60), answer);
    }

    /// Completes the work that was half done, as the notices say, and then applies the inventory.
    pub fn finish(&mut self, deploy: &str) {
        // A rotation takes two commands.
        for _ in 0..2 {
            let Some(command) = self.explained(false).1.command else { break };
            let (code, output) = self.run(&command);
            assert_eq!(code, Some(0), "`{command}` after {:#?}:\n{output}", self.commands);
        }
        self.site.run(deploy).exits(0);
        self.site.run("explain").exits(0).never_says(&["unfinished", "under way"]);
    }
}
