//! Which tests the user has asked for, and the build of their programs.

use crate::case::{self, Case};
use crate::programs::{self, TestProgram};
use crate::seeds::RANDOM_TESTS;
use crate::tier::{self, Group, Tier};
use std::env;
use std::path::PathBuf;

pub struct Selection {
    pub tier: Tier,
    /// Parts of names. If there are any, they select the tests in place of the tier.
    filters: Vec<String>,
    groups: &'static [Group],
    /// The run takes one in `parts` of the tests, and begins with test number `part`.
    part: usize,
    parts: usize,
}

pub struct Built {
    /// All tests of the programs that were built.
    pub cases: Vec<Case>,
    /// The file of `etcd-ha`, if the lab was built.
    pub etcd_ha: Option<PathBuf>,
}

pub fn variable(name: &str, default: &str) -> String {
    env::var(name).ok().filter(|value| !value.is_empty()).unwrap_or(default.into())
}

/// Fails for an entry of the runner's lists that selects none of all tests.
fn check_lists(all_cases: &[Case]) -> Result<(), String> {
    let mut entries = tier::entries();
    entries.extend(RANDOM_TESTS.map(|(beginning, _)| beginning));
    for entry in entries {
        if !all_cases.iter().any(|case| case.name.starts_with(entry)) {
            return Err(format!("tests/runner lists `{entry}`, but no test begins with that"));
        }
    }
    Ok(())
}

/// Fails for a test whose program `make test T=NAME` would not build.
fn check_names(program: &TestProgram, cases: &[Case]) -> Result<(), String> {
    let names = program.read_names();
    match cases.iter().find(|case| !names.can_match(&case.name)) {
        Some(case) => Err(format!("tests/runner/names.rs does not find the test `{}` in the source files", case.name)),
        None => Ok(()),
    }
}

impl Selection {
    pub fn from_environment() -> Result<Self, String> {
        let tier = variable("TIER", "quick");
        let tier = Tier::named(&tier).ok_or(format!("TIER is `{tier}`, not quick, ci, full, kubeadm or limits"))?;
        let part = variable("PART", "1/1");
        let (part, parts): (usize, usize) = part
            .split_once('/')
            .and_then(|(part, parts)| Some((part.parse().ok()?, parts.parse().ok()?)))
            .filter(|(part, parts)| (1..=*parts).contains(part))
            .ok_or(format!("PART is `{part}`; the second of four parts is `2/4`"))?;
        let groups: &[Group] = match variable("ONLY", "all").as_str() {
            "all" => &[Group::Plain, Group::Simulation, Group::Lab, Group::Quiet],
            "hermetic" => &[Group::Plain, Group::Simulation],
            "lab" => &[Group::Lab, Group::Quiet],
            other => return Err(format!("ONLY is `{other}`, not all, hermetic or lab")),
        };
        Ok(Self { tier, filters: env::args().skip(1).collect(), groups, part, parts })
    }

    /// Whether this program can have a selected test.
    fn needs(&self, program: &TestProgram) -> bool {
        if !self.groups.contains(&Group::Plain) && !program.is_lab() {
            return false;
        }
        if self.filters.is_empty() {
            return true;
        }
        let names = program.read_names();
        self.filters.iter().any(|filter| names.can_match(filter))
    }

    /// Builds the programs that can have a selected test, and lists their tests.
    pub fn build(&self) -> Result<Built, String> {
        let mut needed = programs::list_test_programs()?;
        let count_of_all = needed.len();
        needed.retain(|program| self.needs(program));
        let needs_all = needed.len() == count_of_all;
        let messages = if needs_all { programs::build_all()? } else { programs::build_only(&needed)? };
        let mut built = Built { cases: Vec::new(), etcd_ha: None };
        for program in &needed {
            let file = if program.is_simulation() && self.tier == Tier::Full {
                program.build_optimized()?
            } else {
                program.find_executable(&messages)
            };
            let cases = case::list(program, &file);
            check_names(program, &cases)?;
            if program.is_lab() && cases.iter().any(|case| self.includes(case)) {
                built.etcd_ha = Some(programs::build_etcd_ha()?);
            }
            built.cases.extend(cases);
        }
        if needs_all {
            check_lists(&built.cases)?;
        }
        Ok(built)
    }

    fn includes(&self, case: &Case) -> bool {
        if !self.groups.contains(&case.group) {
            return false;
        }
        if self.filters.is_empty() {
            return case.is_in(self.tier);
        }
        self.filters.iter().any(|filter| case.name.contains(filter))
    }

    /// The tests of this run.
    pub fn select(&self, cases: &[Case]) -> Result<Vec<Case>, String> {
        for filter in &self.filters {
            if !cases.iter().any(|case| case.name.contains(filter)) {
                return Err(format!("no test has `{filter}` in its name"));
            }
        }
        let of_all_parts = cases.iter().filter(|case| self.includes(case));
        Ok(of_all_parts.skip(self.part - 1).step_by(self.parts).cloned().collect())
    }
}
