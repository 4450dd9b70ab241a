//! What `status`, `explain` and `repair --dry-run` print after each fault. `INSTA_UPDATE=always` writes the snapshots again.

use crate::breakage::{all_faults, index_of_fault};
use crate::command::Command;
use crate::controller::Sim;
use crate::host_files::{Variant, place};
use crate::runner::Runner;
use crate::sequence::{Sequence, take_backup};
use crate::site::Controller;
use crate::style::{exit_of, steps};
use common::error::{Error, Explain as _, line};
use diagnosis::explain::Explanation;
use diagnosis::observation::{Upkeep, hosts_to_relay};
use diagnosis::status::{data, table};
use diagnosis::{ClusterStatus, Details, Observation, diagnose};
use model::cluster::Needs;
use model::host::OtherHost;
use operations::{NotStarted, Outcome, Pass, Remark, Request, User};
use report::{Event, Style};
use std::cell::RefCell;

const COLUMNS: usize = 80;

/// Further cases: the size of the cluster, and the faults from its last host backwards.
const SEVERAL: [(usize, &[&str]); 8] = [
    (3, &[]),
    (3, &["power-off", "power-off"]),
    (3, &["data-gone", "data-gone"]),
    (3, &["ssh-slow", "ssh-slow"]),
    (3, &["ssh-slow", "stopped"]),
    (3, &["ssh-down", "ssh-down", "ssh-down"]),
    (1, &["voter-added"]),
    (1, &["database-damaged"]),
];

/// A user who only reads.
#[derive(Default)]
pub struct Reader {
    notes: RefCell<String>,
}

impl User for Reader {
    fn reviews(&self) -> bool {
        false
    }

    async fn confirm(&self, _: &Outcome) -> Result<bool, NotStarted> {
        Err(NotStarted::Declined)
    }

    async fn accept(&self, _: &str) -> Result<(), NotStarted> {
        Err(NotStarted::Declined)
    }

    fn tell(&self, remark: &Remark) {
        match remark {
            Remark::Note(text) => *self.notes.borrow_mut() += text,
            Remark::Warning(text) => *self.notes.borrow_mut() += &format!("warning: {text}\n"),
            Remark::Clients(_) | Remark::PutBack(_) => {}
        }
    }

    fn record(&self, _: &Pass) -> Result<(), Error> {
        Ok(())
    }
}

impl Sequence<'_> {
    pub async fn status_and_explanation(&self) -> (ClusterStatus, Explanation) {
        let findings = self.twin().explain().await;
        let twin = self.twin();
        twin.site.borrow_mut().controller = Controller::default();
        let inventory = self.runner.cache.parsed(&self.site.borrow().inventory);
        let sim = Sim::new(&twin.site, &self.runner.cache, &inventory, Variant::Base, 0, &twin.shared);
        let cluster = sim.state(None, Needs { members: true, ..Needs::default() }, None).await.unwrap();
        let answer = |host: OtherHost| Some((host.clone(), Some(sim.report_through_others(place(&host.address))?)));
        let relayed = hosts_to_relay(&cluster).into_iter().filter_map(answer).collect();
        let details = Details { relayed, upkeep: Some(Upkeep::default()), ..Details::default() };
        let observation = Observation::new(&cluster, &details);
        (ClusterStatus::of(&observation, &diagnose(&observation)), Explanation::of(&observation, findings))
    }

    /// The notes, the changes and the errors of `repair --dry-run`, and the errors as JSON.
    pub async fn preview_repair(&self) -> (String, String) {
        let inventory = self.runner.cache.parsed(&self.site.borrow().inventory);
        let request = Request { dry_run: true, ..Command::Repair.request(inventory, 0) };
        let reader = Reader::default();
        let Some(ended) = self.runner.execute(&self.site, &request, Variant::Base, &reader, &self.shared).await else {
            return Default::default();
        };
        let mut text = reader.notes.into_inner();
        let mut json = String::new();
        text.extend(ended.iter().flat_map(steps).map(|step| format!("plan: {step}\n")));
        for failure in ended.iter().flat_map(|outcome| &outcome.run.failures) {
            text += &format!("error: {}\n{}\n", line(&failure.source), failure.hint().unwrap_or_default());
            let outcome = report::Outcome::of_error(&failure.source);
            let event = Event::TaskFinished {
                host: failure.host.clone(),
                task: failure.task.as_str().into(),
                outcome,
                title: None,
                seconds: 0.0,
            };
            json += &report::json(&serde_json::to_value(event).unwrap());
        }
        (format!("{text}exit code {}\n", exit_of(&ended).code()), json)
    }
}

/// The screens of the three commands, as text and as JSON.
#[derive(Default)]
struct Screens {
    text: [String; 3],
    json: [String; 3],
}

fn screens(runner: &Runner, size: usize, names: &[&str]) -> Screens {
    let faults: Vec<(usize, usize)> = names.iter().copied().map(index_of_fault).zip((0..size).rev()).collect();
    let mut screens = Screens::default();
    let (violation, _) = runner.on_cluster(size, 1, false, async |sequence| {
        sequence.pause(1000).await;
        let hosts = sequence.hosts();
        take_backup(&mut sequence.site.borrow_mut(), &hosts);
        sequence.break_cluster(&faults).await;
        let (status, explanation) = sequence.status_and_explanation().await;
        let (repair, events) = sequence.twin().preview_repair().await;
        screens.text =
            [table::of(&status, false, Style::default(), COLUMNS), explanation.text(COLUMNS, Style::default()), repair];
        screens.json = [report::json(&data::of(&status)), explanation.json(), events];
    });
    assert_eq!(violation.map(|violation| violation.what), None, "{names:?}");
    screens
}

fn page([status, explain, repair]: &[String; 3]) -> String {
    format!("$ status\n{status}\n$ explain\n{explain}\n$ repair --dry-run\n{repair}")
}

#[test]
fn each_fault_has_its_screens() {
    let runner = Runner::new();
    let single = all_faults().into_iter().map(|(name, _)| (3, vec![name]));
    for (size, names) in single.chain(SEVERAL.map(|(size, names)| (size, names.to_vec()))) {
        let Screens { text, json } = screens(&runner, size, &names);
        let name = format!("{size}-{}", if names.is_empty() { "healthy".to_owned() } else { names.join("+") });
        insta::with_settings!({ prepend_module_to_snapshot => false, omit_expression => true }, {
            insta::assert_snapshot!(format!("{name}-text"), page(&text));
            insta::assert_snapshot!(format!("{name}-json"), page(&json));
        });
    }
}

#[test]
fn a_dead_host_and_a_lost_quorum_fit_on_a_small_screen() {
    for names in [&["power-off"][..], &["power-off", "power-off"]] {
        for screen in screens(&Runner::new(), 3, names).text {
            let rows: usize = screen.lines().map(|line| line.len().div_ceil(COLUMNS).max(1)).sum();
            assert!(rows <= 20, "{rows} rows:\n{screen}");
        }
    }
}
