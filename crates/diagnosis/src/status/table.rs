//! The status as a table, followed by a line for each problem.

use super::comparison::LastComparison;
use crate::backups::describe_stored_backups;
use crate::certificates::EXPIRES_SOON;
use crate::{BackupStatus, ClusterStatus, MemberState, MemberStatus};
use common::text::{Style, fold, human_seconds, table_within, visible, without_host, wrap};
use etcd::api::Status;
use model::cluster::NewestAtTarget;
use model::cluster::health::{HealthIssue, Verdict};
use time::OffsetDateTime;

/// Less free space is reported, because a member preallocates files of 64 MB.
const LOW_SPACE: u64 = 64 << 20;

/// Colours a text.
type Paint = fn(Style, String) -> String;

/// The text of a cell and the function that colours it.
type Cell = (String, Paint);

/// When a column is shown.
#[derive(Clone, Copy, PartialEq)]
enum Shown {
    Always,
    Narrow,
    Wide,
}

/// The title of a column, when it is shown, and its cell for a member at a time.
type Column = (&'static str, Shown, fn(&MemberStatus, OffsetDateTime) -> Cell);

const COLUMNS: [Column; 19] = [
    ("MEMBER", Shown::Always, |member, _| (name(member), plain)),
    ("ID", Shown::Wide, |member, _| some(member.id)),
    ("ENDPOINT", Shown::Wide, |member, _| some(member.endpoint.as_ref())),
    ("ROLE", Shown::Always, |member, _| (member.role.to_owned(), plain)),
    ("STATE", Shown::Always, |member, _| state(member)),
    ("UNIT", Shown::Wide, |member, _| some(member.unit.as_ref().and_then(|unit| unit.split(',').next()))),
    ("VERSION", Shown::Always, |member, _| reported(member, |status| status.version.clone())),
    ("DB", Shown::Narrow, |member, _| size(member)),
    ("DB", Shown::Wide, |member, _| reported(member, |status| bytes(status.db_size))),
    ("IN USE", Shown::Wide, |member, _| reported(member, |status| bytes(status.db_in_use))),
    ("QUOTA", Shown::Wide, |member, _| reported(member, |_| bytes(member.quota))),
    ("DISK FREE", Shown::Wide, |member, _| disk(member)),
    ("TERM", Shown::Wide, |member, _| reported(member, |status| status.term)),
    ("INDEX", Shown::Wide, |member, _| reported(member, |status| status.raft_index)),
    ("LAG", Shown::Wide, |member, _| some(member.lag)),
    ("ALARMS", Shown::Wide, |member, _| alarms(member)),
    ("CERTS", Shown::Always, certificates),
    ("RTT", Shown::Wide, |member, _| {
        some(member.report.as_ref().map(|report| human_seconds(report.round_trip.as_secs_f64())))
    }),
    ("DRIFT", Shown::Always, |member, _| drift(member)),
];

/// Formats the status for a terminal with this number of columns.
#[must_use]
pub fn of(status: &ClusterStatus, wide: bool, style: Style, columns: usize) -> String {
    let paint: Paint = match status.verdict {
        Some(Verdict::Healthy) => Style::good,
        Some(Verdict::Degraded) | None => Style::warn,
        Some(Verdict::Unhealthy) => Style::bad,
    };
    let mut text = String::new();
    let refused = status.refused.iter().map(|refusal| (visible(refusal), Style::bad as Paint));
    for (sentence, paint) in refused.chain([(status.head(), paint)]) {
        for (index, line) in wrap(&sentence, columns.saturating_sub(if status.refused.is_empty() { 0 } else { 2 }))
            .into_iter()
            .enumerate()
        {
            text += if index > 0 { "  " } else { "" };
            text += &paint(style, line);
            text.push('\n');
        }
    }
    text.push('\n');
    let shown = if wide { Shown::Wide } else { Shown::Narrow };
    let columns_shown: Vec<&Column> =
        COLUMNS.iter().filter(|(_, when, _)| *when == Shown::Always || *when == shown).collect();
    let mut rows: Vec<Vec<String>> = vec![columns_shown.iter().map(|(title, ..)| style.dim(title)).collect()];
    for member in &status.members {
        let cells = columns_shown.iter().map(|(.., cell)| cell(member, status.at));
        rows.push(cells.map(|(cell, paint)| paint(style, cell)).collect());
    }
    text += &table_within(&rows, Some(columns));
    let mut notes = notes(status);
    notes.extend(status.backups.as_ref().map(BackupStatus::line));
    if status.verdict.is_some() && !status.is_not_deployed() {
        notes.extend(status.schedule.advice().map(str::to_owned));
        notes.extend(describe_stored_backups(&status.stored_backups, status.at));
    }
    if let Some(drill) = &status.drill {
        let age = (status.at - drill.time).as_seconds_f64().max(0.0);
        notes.push(format!("last drill: passed {} ago, with {}", common::text::whole_seconds(age), drill.backup));
    }
    notes.extend(status.comparison.map(LastComparison::line));
    notes.extend(status.reach_line());
    if !notes.is_empty() {
        text.push('\n');
    }
    for note in notes {
        text += &if columns == usize::MAX { note.replace('\n', "\n  ") } else { fold(&note, columns) };
        text.push('\n');
    }
    text
}

fn plain(_: Style, text: String) -> String {
    text
}

fn name(member: &MemberStatus) -> String {
    match (visible(&member.name), member.id) {
        (name, _) if !name.is_empty() => name,
        (_, Some(id)) => id.to_string(),
        _ => "?".to_owned(),
    }
}

fn state(member: &MemberStatus) -> Cell {
    let paint: Paint = match member.state {
        MemberState::Healthy => Style::good,
        MemberState::Unhealthy(HealthIssue::Learner)
        | MemberState::Starting
        | MemberState::NotDeployed
        | MemberState::NotInInventory
        | MemberState::NotAsked => Style::warn,
        _ => Style::bad,
    };
    let name = visible(member.state.name());
    (progress(member).map_or_else(|| name.clone(), |done| format!("{name}, {done} %")), paint)
}

/// The share of the leader's log that a learner has, in percent.
fn progress(member: &MemberStatus) -> Option<u64> {
    let (report, lag) = (member.report.as_ref()?, member.lag?);
    let has = report.status.applied_index;
    (member.state == MemberState::Unhealthy(HealthIssue::Learner)).then(|| has * 100 / (has + lag).max(1))
}

fn certificates(member: &MemberStatus, now: OffsetDateTime) -> Cell {
    match &member.ends {
        None => unknown(),
        Some((_, end)) => match (*end - now).whole_seconds() {
            ..0 => ("expired".to_owned(), Style::bad),
            seconds if seconds < EXPIRES_SOON * 86_400 => (left(seconds), Style::warn),
            seconds => (left(seconds), plain),
        },
    }
}

/// A remaining time in hours or days.
fn left(seconds: i64) -> String {
    match seconds {
        0..86_400 => format!("{} h", seconds / 3600),
        _ => format!("{} d", seconds / 86_400),
    }
}

fn drift(member: &MemberStatus) -> Cell {
    match member.drift.as_deref() {
        None => unknown(),
        Some([]) => ("no".to_owned(), plain),
        Some(_) => ("yes".to_owned(), Style::warn),
    }
}

fn unknown() -> Cell {
    ("-".to_owned(), plain)
}

fn some<T: ToString>(value: Option<T>) -> Cell {
    value.map_or_else(unknown, |value| (visible(&value.to_string()), plain))
}

/// The size of the database. It is highlighted from 80 % of the quota on.
fn size(member: &MemberStatus) -> Cell {
    let Some(report) = &member.report else { return unknown() };
    let size = report.status.db_size;
    let paint: Paint = if size / 4 >= member.quota / 5 { Style::warn } else { plain };
    (format!("{} of {}", bytes(size), bytes(member.quota)), paint)
}

/// A size in a few columns: `24K`, `1.5G`.
fn bytes(bytes: u64) -> String {
    const UNITS: [(&str, u64); 4] = [("T", 1 << 40), ("G", 1 << 30), ("M", 1 << 20), ("K", 1 << 10)];
    match UNITS.iter().find(|(_, unit)| bytes >= *unit) {
        None => format!("{bytes}B"),
        Some((name, unit)) => {
            let tenths = u128::from(bytes) * 10 / u128::from(*unit);
            if tenths >= 100 || tenths % 10 == 0 {
                format!("{}{name}", tenths / 10)
            } else {
                format!("{}.{}{name}", tenths / 10, tenths % 10)
            }
        }
    }
}

fn disk(member: &MemberStatus) -> Cell {
    match &member.free {
        None => unknown(),
        Some((free, _)) => (bytes(*free), if *free < LOW_SPACE { Style::bad } else { plain }),
    }
}

fn alarms(member: &MemberStatus) -> Cell {
    if member.alarms.is_empty() { unknown() } else { (member.alarms.join(","), Style::bad) }
}

/// A value from the member's own answer.
fn reported<T: ToString>(member: &MemberStatus, value: impl Fn(&Status) -> T) -> Cell {
    some(member.report.as_ref().map(|report| value(&report.status)))
}

/// Whether the table highlights anything, or has a line about a problem.
#[must_use]
pub fn has_warnings(status: &ClusterStatus) -> bool {
    let has_empty_target = status.stored_backups.targets.iter().any(|(_, newest)| *newest == NewestAtTarget::None);
    has_empty_target
        || !notes(status).is_empty()
        || status.backups.as_ref().is_some_and(|backups| backups.overdue != Some(false))
}

/// One line per problem.
fn notes(status: &ClusterStatus) -> Vec<String> {
    let mut notes = Vec::new();
    for member in &status.members {
        let name = name(member);
        if let Some(cause) = &member.cause {
            notes.push(format!("{name}: {}", without_host(&name, cause).replace('\n', " ")));
        }
    }
    notes.extend(status.problems.iter().chain(&status.warnings).map(|line| visible(line)));
    notes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Drift;
    use crate::observation::Quorum;
    use common::text::width;
    use etcd::api::Report;
    use etcd::identity::{ClusterId, MemberId};
    use time::macros::datetime;

    const NOW: OffsetDateTime = datetime!(2026-11-26 10:14:30 UTC);

    fn member(number: u64) -> MemberStatus {
        let status = Status {
            member: MemberId(0xa0 + number),
            cluster: ClusterId(1),
            version: "3.5.16".into(),
            storage: None,
            downgrade: None,
            leader: Some(MemberId(0xa2)),
            term: 2,
            raft_index: 5000,
            applied_index: 5000,
            learner: false,
            db_size: 24 << 10,
            db_in_use: 19 << 10,
            db_quota: None,
            errors: Vec::new(),
        };
        let round_trip = std::time::Duration::from_millis(3);
        MemberStatus {
            name: format!("node0{number}"),
            id: Some(status.member),
            endpoint: Some(format!("https://10.19.0.5{number}:2379")),
            role: if number == 2 { "leader" } else { "voter" },
            state: MemberState::Healthy,
            cause: None,
            unit: Some("active (running)".into()),
            report: Some(Report {
                wrong_password: false,
                denied: false,
                status,
                members: Ok(vec![]),
                alarms: Ok(vec![]),
                read: Ok(()),
                round_trip,
            }),
            alarms: vec![],
            quota: 2 << 30,
            lag: Some(0),
            ends: Some(("server".into(), NOW + time::Duration::days(364))),
            drift: Some(vec![]),
            free: Some((60 << 30, "/".into())),
        }
    }

    fn healthy() -> ClusterStatus {
        ClusterStatus {
            stored_backups: Default::default(),
            drill: None,
            backups: None,
            schedule: crate::backups::Schedule::NotSet,
            comparison: None,
            quorum: Quorum::Present,
            findings: Vec::new(),
            warnings: Vec::new(),
            reach: None,
            rotation: None,
            refused: Vec::new(),
            access_hint: None,
            cluster: "prod".into(),
            verdict: Some(Verdict::Healthy),
            serving: 3,
            alarm: None,
            voters: 3,
            healthy: 3,
            leader: Some("node02".into()),
            term: Some(2),
            members: (1..=3).map(member).collect(),
            problems: vec![],
            at: NOW,
        }
    }

    fn unhealthy() -> ClusterStatus {
        let mut status = ClusterStatus {
            verdict: Some(Verdict::Unhealthy),
            quorum: Quorum::Unknown,
            warnings: vec!["node02: its server certificate ends on 2026-11-30".into()],
            healthy: 1,
            serving: 1,
            alarm: Some("NOSPACE".into()),
            ..healthy()
        };
        let [first, second, third] = &mut status.members[..] else { panic!() };
        first.state = MemberState::Unreachable;
        first.cause = Some("host `node01`: no answer from `10.19.0.55:22` within 2 s".into());
        (first.report, first.lag, first.drift) = (None, None, None);
        second.ends = Some(("server".into(), NOW + time::Duration::days(4)));
        second.drift = Some(vec![Drift { kind: "options", message: "options heartbeat-interval".into() }]);
        third.state = MemberState::Unhealthy(HealthIssue::Alarm("NOSPACE".into()));
        third.alarms = vec!["NOSPACE".into()];
        third.ends = Some(("server".into(), NOW - time::Duration::days(1)));
        status
    }

    #[test]
    fn healthy_cluster() {
        let text = "cluster prod: healthy, 3 of 3 voters, tolerates 1 failure; leader node02

MEMBER  ROLE    STATE    VERSION  DB         CERTS  DRIFT
node01  voter   healthy  3.5.16   24K of 2G  364 d  no
node02  leader  healthy  3.5.16   24K of 2G  364 d  no
node03  voter   healthy  3.5.16   24K of 2G  364 d  no

backups: none scheduled; `backup.schedule` in the inventory sets a time
";
        for columns in [80, 200, usize::MAX] {
            assert_eq!(of(&healthy(), false, Style::default(), columns), text, "{columns}");
        }
    }

    #[test]
    fn a_learner_s_progress() {
        let mut learner = member(3);
        learner.state = MemberState::Unhealthy(HealthIssue::Learner);
        for (has, lag, want) in [(0, 0, "learner, 0 %"), (1250, 3750, "learner, 25 %"), (5000, 0, "learner, 100 %")] {
            learner.report.as_mut().unwrap().status.applied_index = has;
            learner.lag = Some(lag);
            assert_eq!(state(&learner).0, want);
        }
    }

    #[test]
    fn lists_problems() {
        assert_eq!(
            of(&unhealthy(), false, Style::default(), 80),
            "cluster prod: unhealthy, 1 of 3 voters, the quorum is unknown; WRITES ARE
  REFUSED (NOSPACE)

MEMBER  ROLE    STATE        VERSION  DB         CERTS    DRIFT
node01  voter   unreachable  -        -          364 d    -
node02  leader  healthy      3.5.16   24K of 2G  4 d      yes
node03  voter   NOSPACE      3.5.16   24K of 2G  expired  no

node01: no answer from `10.19.0.55:22` within 2 s
node02: its server certificate ends on 2026-11-30
backups: none scheduled; `backup.schedule` in the inventory sets a time
"
        );
        let narrow = of(&unhealthy(), false, Style::default(), 40);
        assert!(narrow.contains("\nnode01: no answer from `10.19.0.55:22`\n  within 2 s\n"), "{narrow}");
    }

    #[test]
    fn wide_table() {
        let text = of(&healthy(), true, Style::default(), 200);
        assert_eq!(
            text.lines().skip(2).take(2).collect::<Vec<_>>(),
            [
                "MEMBER  ID  ENDPOINT                 ROLE    STATE    UNIT              VERSION  DB   IN USE  QUOTA  DISK FREE  TERM  INDEX  LAG  ALARMS  CERTS  RTT   DRIFT",
                "node01  a1  https://10.19.0.51:2379  voter   healthy  active (running)  3.5.16   24K  19K     2G     60G        2     5000   0    -       364 d  3 ms  no",
            ]
        );
    }

    #[test]
    fn colours_keep_the_alignment() {
        let coloured = of(&unhealthy(), false, Style::new(true), 80);
        assert!(
            coloured.contains("\x1b[31munreachable\x1b[0m") && coloured.contains("\x1b[32mhealthy\x1b[0m  "),
            "{coloured}"
        );
        let widths: Vec<usize> = coloured.lines().map(width).collect();
        let plain: Vec<usize> = of(&unhealthy(), false, Style::default(), 80).lines().map(width).collect();
        assert_eq!(widths, plain);
    }

    #[test]
    fn sizes() {
        for (size, want) in [
            (0, "0B"),
            (1023, "1023B"),
            (1024, "1K"),
            (1536, "1.5K"),
            (20 << 10, "20K"),
            ((2 << 30) - 1, "1.9G"),
            (2 << 30, "2G"),
            (u64::MAX, "16777215T"),
        ] {
            assert_eq!(bytes(size), want, "{size}");
        }
    }
}
