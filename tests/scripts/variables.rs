//! Finds misspelt variables without ShellCheck. It also finds two kinds that ShellCheck accepts: a read with a default, as in
//! `${nmae:-}`, and a misspelt assignment of a variable that is assigned correctly elsewhere.

use crate::catalog::{AssembledScript, VariableNames, assemble_all_scripts};
use crate::scanner::scan_variables;
use std::collections::BTreeMap;

/// Variables that are assigned although no part reads them.
const READ_ELSEWHERE: [&str; 3] = [
    // The shell reads this one.
    "IFS", // The placeholder for a value that is not needed.
    "_",   // `etcd-ha etcdctl` appends a line that reads it.
    "as",
];

/// Returns a message for each variable that a script reads, but neither gets from outside nor assigns.
fn find_unset_variables(scripts: &[AssembledScript]) -> Vec<String> {
    let mut messages = Vec::new();
    for script in scripts {
        let given_variables = script.list_given_variables();
        let uses = scan_variables(&script.parts.concat());
        for variable in &uses.read {
            if !given_variables.contains(variable) && !uses.assigned.contains(variable) {
                messages.push(format!("{} reads `{variable}`, which is never set", script.name));
            }
        }
    }
    messages
}

/// Returns a message for each variable that a part assigns, and that no script with this part reads. One reading script is enough,
/// since a part with shared functions also sets variables that only some of its users need.
fn find_unread_variables(scripts: &[AssembledScript]) -> Vec<String> {
    let mut read_beside_part: BTreeMap<&str, VariableNames> = BTreeMap::new();
    for script in scripts {
        let read_variables = scan_variables(&script.parts.concat()).read;
        for part in &script.parts {
            read_beside_part.entry(part).or_default().extend(read_variables.clone());
        }
    }
    let mut messages = Vec::new();
    for (part, read_variables) in read_beside_part {
        for variable in scan_variables(part).assigned {
            if !read_variables.contains(&variable) && !READ_ELSEWHERE.contains(&variable.as_str()) {
                messages.push(format!("`{variable}` is never read; this part assigns it:\n{part:.200}"));
            }
        }
    }
    messages
}

#[test]
fn each_variable_that_is_read_is_set() {
    let messages = find_unset_variables(&assemble_all_scripts());
    assert!(messages.is_empty(), "{}", messages.join("\n"));
}

#[test]
fn each_variable_that_is_assigned_is_read() {
    let messages = find_unread_variables(&assemble_all_scripts());
    assert!(messages.is_empty(), "{}", messages.join("\n"));
}

#[test]
fn a_misspelt_variable_in_a_rollback_is_found() {
    for (script_name, correct, misspelt) in [
        ("RollbackScript", "$CONFIG", "$typo"),
        ("RollbackScript", "$fallback/", "${typo:-}/"),
        ("RollbackScript", "${old%.*}", "${typo%.*}"),
        ("RollbackScript", "- worked))", "- typo))"),
        ("RollbackScript", "then tried=untried", "then typo=untried"),
        ("RollbackScript", "*) crosses=yes", "*) typo=yes"),
        ("RollbackScript", "read -r up", "read -r typo"),
        ("RollBackNowScript", "$TIMER-now", "$typo-now"),
        ("RollBackNowScript", "$RUN_ROLLBACK", "${typo:-}"),
    ] {
        let mut scripts = assemble_all_scripts();
        scripts.retain(|script| script.name == script_name);
        let own_file = scripts[0].parts.last_mut().unwrap();
        *own_file = own_file.replacen(correct, misspelt, 1);
        let messages = [find_unset_variables(&scripts), find_unread_variables(&scripts)].concat();
        assert!(messages.concat().contains("`typo`"), "{script_name} with `{misspelt}`: {messages:?}");
    }
}
