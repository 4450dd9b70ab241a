//! The program `test` of uutils compares only the mode bits, so it denies what root or an access control list may do.
//! The shell's own `[` asks the kernel.

use crate::catalog::assemble_all_scripts;

#[test]
fn no_script_leaves_a_test_of_access_to_the_program() {
    let mut findings = Vec::new();
    for script in assemble_all_scripts() {
        for line in script.parts.concat().lines() {
            let without_negation = line.replace("test ! ", "test ");
            if ["test -r ", "test -w ", "test -x ", "test \"-$"].iter().any(|call| without_negation.contains(call)) {
                findings.push(format!("{}: {line}", script.name));
            }
        }
    }
    assert!(findings.is_empty(), "use `[`, or `sh -c '[ … ]'` for another user:\n{}", findings.join("\n"));
}
