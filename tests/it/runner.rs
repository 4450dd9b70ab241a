//! How the runner of `make test-full` continues a run, and repeats failed tests.

#![allow(clippy::unwrap_used, reason = "the runner is a test")]

#[path = "../runner/journal.rs"]
mod journal;

use journal::{Journal, Mode, State};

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
