//! The results of earlier runs of a tier, so that a run can be continued, or only its failed tests repeated.
//!
//! A line of the file is `STATE CODE TEST`. The last line of a test counts, so the parts of a run share the file.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;

/// The value of `RUN`.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Mode {
    New,
    Continue,
    Failed,
}

impl Mode {
    pub fn named(name: &str) -> Result<Self, String> {
        match name {
            "new" => Ok(Self::New),
            "continue" => Ok(Self::Continue),
            "failed" => Ok(Self::Failed),
            _ => Err(format!("RUN is `{name}`, not new, continue or failed")),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum State {
    Pending,
    Passed,
    Failed,
}

pub struct Journal {
    file: File,
    /// What this run tests, as one word.
    code: String,
    /// The state of each test before this run, and the code to which it applies.
    earlier: BTreeMap<String, (State, String)>,
}

/// The tests that a run takes, and the words for that.
#[derive(Debug)]
pub struct Choice {
    pub tests: Vec<String>,
    pub description: String,
}

impl Journal {
    pub fn open(path: &Path, code: &str) -> Self {
        let mut file = File::options().create(true).append(true).open(path).unwrap();
        // A power cut may have left half a line.
        file.write_all(b"\n").unwrap();
        let mut earlier = BTreeMap::new();
        for line in String::from_utf8_lossy(&fs::read(path).unwrap()).lines() {
            let [word, code, test] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else { continue };
            let state = match word {
                "Passed" => State::Passed,
                "Failed" => State::Failed,
                _ => State::Pending,
            };
            earlier.insert(test.to_owned(), (state, code.to_owned()));
        }
        Self { file, code: code.to_owned(), earlier }
    }

    pub fn record(&self, test: &str, state: State) {
        (&self.file).write_all(format!("{state:?} {} {test}\n", self.code).as_bytes()).unwrap();
    }

    /// Whether the last result of a test whose name has this end is a failure.
    pub fn has_failure_ending_in(&self, end: &str) -> bool {
        self.earlier.iter().any(|(test, (state, _))| test.ends_with(end) && *state == State::Failed)
    }

    /// Chooses among the tests that a new run would take.
    pub fn begin(&self, mode: Mode, mut tests: Vec<String>) -> Result<Choice, String> {
        let code = &self.code;
        let all = tests.len();
        let state = |test: &String| self.earlier.get(test).map_or(State::Pending, |(state, _)| *state);
        let has_same_code = |test: &String| self.earlier.get(test).is_some_and(|(_, earlier)| earlier == code);
        let description = match mode {
            Mode::New => {
                // A failure stays on record until the test has run again.
                for test in &tests {
                    self.record(test, if state(test) == State::Failed { State::Failed } else { State::Pending });
                }
                format!("a new run of {code}")
            }
            Mode::Continue => {
                if !tests.iter().any(has_same_code) {
                    return Err(format!("there is no run of {code} to continue; without RUN, a new one begins"));
                }
                tests.retain(|test| state(test) != State::Passed || !has_same_code(test));
                format!("the continued run of {code}, in which {} had passed", all - tests.len())
            }
            Mode::Failed => {
                let untested = tests
                    .iter()
                    .filter(|test| match state(test) {
                        State::Pending => true,
                        State::Passed => !has_same_code(test),
                        State::Failed => false,
                    })
                    .count();
                tests.retain(|test| state(test) == State::Failed);
                if tests.is_empty() && untested > 0 {
                    return Err(format!("no test has failed, but {untested} have not run on {code}"));
                }
                format!("a run of only the tests that had failed; {untested} of {all} have not run on {code}")
            }
        };
        Ok(Choice { tests, description })
    }
}
