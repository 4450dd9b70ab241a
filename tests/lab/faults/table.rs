//! The results of the cases as a page, `target/faults.md`.

use super::data::{Case, Kind, Then};
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// Removes what differs from run to run: IDs, fingerprints and times.
pub fn normalize(said: &str) -> String {
    let mut text = String::new();
    let mut rest = said;
    while let Some(character) = rest.chars().next() {
        let word_begins = !text.ends_with(|before: char| before.is_ascii_alphanumeric());
        let length = rest.find(|character: char| !character.is_ascii_alphanumeric()).unwrap_or(rest.len());
        let word = &rest[..length];
        let hexadecimal = word.bytes().all(|byte| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte));
        if word_begins && (14..=16).contains(&length) && hexadecimal {
            text += "…";
            rest = &rest[length..];
        } else if let Some(print) = rest.strip_prefix("SHA256:") {
            text += "SHA256:…";
            rest = print.trim_start_matches(|of: char| of.is_ascii_alphanumeric() || "+/=".contains(of));
        } else {
            text.push(character);
            rest = &rest[character.len_utf8()..];
        }
    }
    let text = text.trim();
    // A time like `06:11:43Z ` at the beginning.
    let text =
        text.split_once("Z ").filter(|(time, _)| time.len() == 8 && time.contains(':')).map_or(text, |(_, text)| text);
    without_times(text)
}

/// Removes durations like ` (0.2 s)`.
fn without_times(text: &str) -> String {
    let mut pieces = text.split(" (");
    let mut untimed = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let rest = piece.split_once(" s)").filter(|(time, _)| time.parse::<f64>().is_ok()).map(|(_, rest)| rest);
        untimed += &rest.map_or_else(|| format!(" ({piece}"), str::to_owned);
    }
    untimed
}

pub fn command(case: &Case) -> String {
    format!("etcd-ha {}", case.command)
}

/// What the command did not change, and the next command.
fn after(case: &Case) -> String {
    let command = |then: &Then| code(&format!("etcd-ha {}", then.command));
    let next = case.then.as_ref().map(|then| match case.heal[..] {
        [] => format!("; then {} fixes it", command(then)),
        [..] => format!("; after the fault is undone, {} finishes", command(then)),
    });
    format!("{}{}", case.unchanged(), next.unwrap_or_default())
}

/// `said` has the output line of each case, and `versions` the versions of etcd.
pub fn page(kinds: &[Kind], said: &BTreeMap<String, String>, versions: &str) -> String {
    let mut page = [HEAD, VERSIONS[0], versions, VERSIONS[1]].concat();
    for kind in kinds.iter().filter(|kind| kind.rows.iter().any(|row| !row.cases.is_empty())) {
        let _ = write!(page, "\n## {}\n\n{COLUMNS}", kind.title);
        for row in &kind.rows {
            for case in &row.cases {
                let said = said.get(&case.id).map_or("", String::as_str);
                let _ = writeln!(
                    page,
                    "| {} | {} | {} | {} | {} | {} |",
                    case.id,
                    plain(row.fault_of(case)),
                    code(&command(case)),
                    case.exit,
                    code(said),
                    after(case),
                );
            }
        }
    }
    page += "\n## Faults with separate tests\n\n";
    page += "These tests take longer, because they interrupt runs or reboot hosts. They are in `tests/lab`.\n\n";
    page += "| | fault | tests |\n|---|---|---|\n";
    for row in kinds.iter().flat_map(|kind| &kind.rows).filter(|row| !row.tested_by.is_empty()) {
        let tests: Vec<_> = row.tested_by.iter().map(|test| code(test)).collect();
        let _ = writeln!(page, "| {} | {} | {} |", row.id, plain(&row.fault), tests.join(", "));
    }
    page += "\n## Not covered\n\n| | fault | why |\n|---|---|---|\n";
    for row in kinds.iter().flat_map(|kind| &kind.rows) {
        if let Some(why) = &row.not_covered {
            let _ = writeln!(page, "| {} | {} | {} |", row.id, plain(&row.fault), plain(why));
        }
    }
    page
}

const HEAD: &str = "# Faults and what etcd-ha does

Each row is a fault on three real hosts (Debian 12 with systemd and sshd). It shows the command that was run, its exit code, and the
most important line of its output. The last column names what the command did not change, and the next command. Files are compared by
size, owner, mode and modification time, and in the folders of etcd and systemd also by digest. The data of etcd and the run logs are
not compared. After each case, the fault is undone and the next command runs. Then a cluster must have its members and keys again, and
`etcd-ha plan` must find nothing to change. IDs begin with a letter: inputs (I), SSH (S), files on the hosts (U), the controller (C),
the first start (B), rolling changes (R), members (M), certificates (T) and data (N). Further tests are listed at the end,
under the ID of the same fault.

`make faults` runs all cases and writes this page. The cases are in `tests/lab/faults`. IDs and fingerprints that change are shown as
`…`.
";
/// The text before and after the versions of etcd.
pub const VERSIONS: [&str; 2] = ["The version of etcd is ", ".\n"];
const COLUMNS: &str = "| | fault | command | exit | output | unchanged |\n|---|---|---|---|---|---|\n";

fn plain(text: &str) -> String {
    text.replace('|', "\\|")
}

fn code(text: &str) -> String {
    match text {
        "" => String::new(),
        text if text.contains('`') => format!("`` {} ``", plain(text)),
        text => format!("`{}`", plain(text)),
    }
}
