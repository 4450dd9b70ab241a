//! Runs ShellCheck's checks for unset variables. `make lint` runs its other checks on the single files.

use crate::catalog::{AssembledScript, assemble_all_scripts};
use std::io::Write as _;
use std::process::{Command, Stdio};

/// An unset variable, a probably misspelt one, and two codes for a syntax error. With a fixed list, the style notes of a newer
/// ShellCheck fail no test.
const CHECKS: &str = "--include=SC2154,SC2153,SC1072,SC1073";

/// Whether ShellCheck is installed. If not, it reports a skip, which the test runner turns into a failure in CI.
fn is_shellcheck_installed() -> bool {
    let is_installed = Command::new("shellcheck").arg("--version").output().is_ok();
    if !is_installed {
        eprintln!("skipped: shellcheck is not installed");
    }
    is_installed
}

/// Returns the script as ShellCheck gets it: an assignment for each variable that comes from outside, and then the parts.
fn build_linted_text(script: &AssembledScript) -> String {
    let mut text = String::new();
    for variable in script.list_given_variables() {
        text += &format!("{variable}=value\n");
    }
    for line in script.parts.concat().split_inclusive('\n') {
        // In the backup job's files, this line still disables checks: removing it there would change the job's digest.
        let is_directive_for_file = line.starts_with("# shellcheck shell=");
        if !is_directive_for_file {
            text += line;
        }
    }
    text
}

/// Runs ShellCheck on shell code. The error is its report.
fn run_shellcheck(text: &str) -> Result<(), String> {
    let mut command = Command::new("shellcheck");
    command.args(["--norc", "--shell=sh", "--enable=check-unassigned-uppercase", CHECKS, "-"]);
    let mut shellcheck = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    shellcheck.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
    let output = shellcheck.wait_with_output().unwrap();
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    Ok(())
}

#[test]
fn no_script_has_an_unset_variable() {
    if !is_shellcheck_installed() {
        return;
    }
    let mut reports = String::new();
    for script in assemble_all_scripts() {
        if let Err(report) = run_shellcheck(&build_linted_text(&script)) {
            reports += &format!("{}:{report}\n", script.name);
        }
    }
    assert!(reports.is_empty(), "{reports}");
}

#[test]
fn unset_variables_and_syntax_errors_are_reported() {
    if !is_shellcheck_installed() {
        return;
    }
    for (text, code) in [("echo $name", "SC2154"), ("echo $NAME", "SC2154"), ("if true; then", "SC1073")] {
        assert!(run_shellcheck(text).unwrap_err().contains(code), "{text}");
    }
}
