//! What `status`, `explain` and `repair --dry-run` print after each fault. `INSTA_UPDATE=always` writes the snapshots again.

use crate::breakage::all_faults;
use crate::command::Command;
use crate::controller::Sim;
use crate::host_files::Variant;
use crate::runner::Runner;
use crate::sequence::Sequence;
use crate::site::Controller;
use crate::style::{exit_of, steps};
use common::error::{Error, Explain as _, line};
use etcd_ha::cluster::Needs;
use etcd_ha::diagnosis::ClusterStatus;
use etcd_ha::diagnosis::explain::{ClusterView, Explanation};
use etcd_ha::diagnosis::status::{data, table};
use etcd_ha::operations::{NotStarted, Outcome, Pass, Remark, Request, User};
use etcd_ha::report::{self, Event, Style};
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
struct Reader {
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
    async fn status_and_explanation(&self) -> (ClusterStatus, Explanation) {
        self.site.borrow_mut().controller = Controller::default();
        let inventory = self.runner.cache.parsed(&self.site.borrow().inventory);
        let sim = Sim::new(&self.site, &self.runner.cache, &inventory, Variant::Base, 0, &self.shared);
        let cluster = sim.state(None, Needs { members: true, ..Needs::default() }, None).await.unwrap();
        let facts = inventory
            .hosts
            .iter()
            .map(|host| cluster.facts.of(&host.name).required().cloned().map_err(|why| why.to_string()));
        let status = ClusterStatus::of(
            &inventory,
            None,
            &facts.collect::<Vec<_>>(),
            &Ok(cluster.members.clone().unwrap()),
            sim.begun,
        );
        (status, Explanation::of(&ClusterView::of(&cluster).unwrap(), self.explain().await))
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
            let outcome = report::Outcome::Failed { error: line(&failure.source), hint: failure.hint() };
            let event =
                Event::TaskFinished { host: failure.host.clone(), task: failure.task.clone(), outcome, seconds: 0.0 };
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
    let number = |name: &&str| all_faults().iter().position(|(own, _)| own == name).unwrap();
    let faults: Vec<(usize, usize)> = names.iter().map(number).zip((0..size).rev()).collect();
    let mut screens = Screens::default();
    let (violation, _) = runner.on_cluster(size, 1, false, async |sequence| {
        sequence.pause(1000).await;
        let hosts = sequence.hosts();
        sequence.site.borrow_mut().take_backup(&hosts);
        sequence.break_cluster(&faults).await;
        let (status, explanation) = sequence.status_and_explanation().await;
        let (repair, events) = sequence.preview_repair().await;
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
