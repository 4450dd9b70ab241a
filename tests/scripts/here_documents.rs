//! bash before 5.1, which is `sh` on RHEL 8 and SLES 15, writes each here-document to a file. So none works if /tmp is full.

use crate::catalog::assemble_all_scripts;

#[test]
fn no_script_has_a_here_document() {
    let mut findings = Vec::new();
    for script in assemble_all_scripts() {
        for line in script.parts.concat().lines() {
            let is_comment = line.trim_start().starts_with('#');
            // A shift has a space on both sides.
            if !is_comment && line.replace(" << ", "").contains("<<") {
                findings.push(format!("{}: {line}", script.name));
            }
        }
    }
    assert!(findings.is_empty(), "use `printf … |` instead:\n{}", findings.join("\n"));
}
