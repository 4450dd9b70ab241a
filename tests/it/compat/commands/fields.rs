//! Compares JSON output with the record in `json.txt`. To change or remove an entry is a break, which needs its upgrade step in the
//! changelog.
//!
//! A case starts with a line that has `local` or `lab`, the exit code, and the command line. Each indented line has the name of
//! an event, or `-` for other objects, and fields as `path:type`. The type `null` stands for any type.

use serde_json::Value;
use std::collections::BTreeSet;

const RECORD: &str = include_str!("json.txt");

/// A command line, and what it has to answer.
pub struct Case {
    pub line: &'static str,
    code: i32,
    /// Event, path and type.
    fields: Vec<(&'static str, &'static str, &'static str)>,
}

/// The cases for `place`, in the order in which they have to run.
pub fn cases(place: &str) -> Vec<Case> {
    let mut cases = Vec::new();
    let mut lines = RECORD.lines().peekable();
    while let Some(head) = lines.next() {
        let Some(head) = head.strip_prefix(place) else { continue };
        let (code, line) = head.trim_start().split_once(' ').unwrap();
        let mut fields = Vec::new();
        while let Some(row) = lines.next_if(|row| row.starts_with(' ')) {
            let (event, row) = row.trim_start().split_once(' ').unwrap();
            let row = row.split(' ').map(|field| field.split_once(':').unwrap());
            fields.extend(row.map(|(path, kind)| (event, path, kind)));
        }
        assert!(!fields.is_empty(), "{line}");
        cases.push(Case { line, code: code.parse().unwrap(), fields });
    }
    assert!(cases.len() > 5, "{}", cases.len());
    cases
}

impl Case {
    /// Panics if the exit code differs, or if a field is missing or has another type.
    pub fn check(&self, code: Option<i32>, stdout: &str, stderr: &str) {
        assert_eq!(code, Some(self.code), "{}\n{stdout}{stderr}", self.line);
        let mut found = BTreeSet::new();
        for line in stdout.lines() {
            let value: Value = serde_json::from_str(line).unwrap_or_else(|_| panic!("{}: {line}", self.line));
            collect(value["event"].as_str().unwrap_or("-"), "", &value, &mut found);
        }
        let is_there = |&(event, path, kind): &(&str, &str, &str)| {
            found.iter().any(|has| has.0 == event && has.1 == path && (has.2 == kind || kind == "null"))
        };
        let missing: Vec<_> = self.fields.iter().filter(|field| !is_there(field)).collect();
        assert!(missing.is_empty(), "`{}` lacks {missing:?}\n{stdout}", self.line);
    }
}

fn collect(event: &str, path: &str, value: &Value, found: &mut BTreeSet<(String, String, &'static str)>) {
    let kind = match value {
        Value::Null => "null",
        Value::Bool(_) => "bool",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(items) => {
            items.iter().for_each(|item| collect(event, &format!("{path}[]"), item, found));
            "array"
        }
        Value::Object(fields) => {
            let dot = if path.is_empty() { "" } else { "." };
            fields.iter().for_each(|(name, field)| collect(event, &format!("{path}{dot}{name}"), field, found));
            "object"
        }
    };
    found.insert((event.to_owned(), path.to_owned(), kind));
}
