//! How the runner of `make test` chooses what it builds, continues a run, and repeats failed tests.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "the runner is a test")]

#[path = "../runner/journal.rs"]
mod journal;
#[path = "../runner/names.rs"]
#[allow(dead_code, reason = "only the runner reads whole folders")]
mod names;
#[path = "../runner/seeds.rs"]
#[allow(dead_code, reason = "only the runner has tests to give seeds to")]
mod seeds;

use journal::{Journal, Mode, State};
use names::Names;
use std::collections::BTreeSet;
use std::process::Command;

#[test]
fn a_program_is_built_for_each_part_of_a_test_name() {
    let mut names = Names::default();
    names.add_source(
        "pub(crate) mod outer;\nmod inner {\n#[tokio::test]\n#[ignore]\nasync fn it_works() {}\nfn helper() {}",
    );
    let name = "outer::inner::it_works";
    for begin in 0..name.len() {
        for end in begin + 1..=name.len() {
            assert!(names.can_match(&name[begin..end]), "{}", &name[begin..end]);
        }
    }
    for filter in ["helper", "other::it_works", "inner::works", "it_works::"] {
        assert!(!names.can_match(filter), "{filter}");
    }
}

/// The libraries of a build, each with its features.
fn list_libraries(selection: &str) -> BTreeSet<String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args("tree --frozen --prefix none --format {p}+{f}".split(' ')).args(selection.split(' '));
    let output = cargo.current_dir(env!("CARGO_MANIFEST_DIR")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let tree = String::from_utf8(output.stdout).unwrap();
    tree.lines().filter(|line| !line.is_empty()).map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

#[test]
fn a_build_of_one_package_shares_the_libraries_of_the_whole_build() {
    let of_runner = list_libraries("--package etcd-ha-runner --features workspace");
    let mut others = &of_runner ^ &list_libraries("--workspace");
    // No package depends on those in `tests`.
    others.retain(|library| !library.contains(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/")));
    assert!(others.is_empty(), "tests/runner/Cargo.toml has to ask for these as the other packages do: {others:#?}");
}

#[test]
fn a_seed_stays_while_its_failure_is_on_record() {
    let folder = tempfile::tempdir().unwrap();
    let open = || Journal::open(&folder.path().join("results"), "code");
    open().record("test", State::Failed);
    assert!(!open().has_failure_ending_in(" with a seed"));
    open().record("test with a seed", State::Failed);
    open().begin(Mode::New, vec!["test with a seed".to_owned()]).unwrap();
    assert!(open().has_failure_ending_in(" with a seed"));
    open().record("test with a seed", State::Passed);
    assert!(!open().has_failure_ending_in(" with a seed"));

    let file = folder.path().join("seed");
    std::fs::write(&file, "7\n").unwrap();
    assert_eq!(seeds::choose_seed(&file, true), 7);
    let new_seed = seeds::choose_seed(&file, false);
    assert_ne!(new_seed, 7);
    assert_eq!(seeds::choose_seed(&file, true), new_seed);
}

#[test]
fn results_count_only_for_the_same_code() {
    let folder = tempfile::tempdir().unwrap();
    let open = |code| Journal::open(&folder.path().join("results"), code);
    let begin =
        |code, mode, tests: &str| open(code).begin(Mode::named(mode)?, tests.split(' ').map(str::to_owned).collect());
    let taken = |code, mode| begin(code, mode, "a b c").map(|choice| choice.tests.join(" "));
    for mode in ["continue", "failed", "again"] {
        assert!(taken("one", mode).is_err(), "{mode}");
    }

    assert_eq!(taken("one", "new").unwrap(), "a b c");
    open("one").record("a", State::Passed);
    open("one").record("b", State::Failed);
    begin("one", "new", "another part").unwrap();
    assert_eq!(taken("one", "continue").unwrap(), "b c");
    assert!(taken("two", "continue").is_err());

    let failed = begin("two", "failed", "a b c").unwrap();
    assert_eq!(failed.tests, ["b"]);
    assert_eq!(failed.description, "a run of only the tests that had failed; 2 of 3 have not run on two");
    begin("two", "new", "b").unwrap();
    assert_eq!(taken("two", "failed").unwrap(), "b", "an interrupted run keeps the failure");
    open("two").record("b", State::Passed);
    assert_eq!(taken("two", "continue").unwrap(), "a c");

    taken("two", "new").unwrap();
    assert_eq!(taken("two", "continue").unwrap(), "a b c", "a new run forgets the earlier results");
}
