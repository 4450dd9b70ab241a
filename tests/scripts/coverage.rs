//! Compares the catalog with the source files, so that no script escapes the lint.

use crate::catalog::{assemble_all_scripts, list_definitions, read_declared_variables};
use crate::scanner::scan_variables;
use common::script::INPUTS;
use std::fs;
use std::path::{Path, PathBuf};

const WORKSPACE: &str = env!("CARGO_MANIFEST_DIR");

/// Returns the files with this extension in the `src` folders of the program and of all crates.
fn find_source_files(extension: &str) -> Vec<PathBuf> {
    let mut unvisited = vec![Path::new(WORKSPACE).join("src")];
    for crate_folder in fs::read_dir(Path::new(WORKSPACE).join("crates")).unwrap() {
        unvisited.push(crate_folder.unwrap().path().join("src"));
    }
    let mut files = Vec::new();
    while let Some(path) = unvisited.pop() {
        if path.is_dir() {
            unvisited.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension() == Some(extension.as_ref()) {
            files.push(path);
        }
    }
    assert!(!files.is_empty(), "there is no .{extension} file");
    files
}

#[test]
fn each_catalog_is_linted() {
    let definitions = list_definitions();
    for path in find_source_files("rs") {
        let source = fs::read_to_string(&path).unwrap();
        let is_catalog = source.contains("scripts! {") && !source.contains("macro_rules! scripts");
        let is_listed = definitions.iter().any(|definition| path.ends_with(definition.file));
        assert_eq!(is_catalog, is_listed, "`list_definitions` lacks the scripts of {}", path.display());
    }
}

#[test]
fn each_shell_file_is_in_a_script_and_declares_the_inputs_that_it_reads() {
    let scripts = assemble_all_scripts();
    for path in find_source_files("sh") {
        let code = fs::read_to_string(&path).unwrap();
        let declared_inputs = read_declared_variables(&code, INPUTS);
        let read_variables = scan_variables(&code).read;
        let file = path.display();

        let unread_inputs = &declared_inputs - &read_variables;
        assert!(unread_inputs.is_empty(), "{file} declares {unread_inputs:?}, but does not read them");

        let mut is_covered = false;
        for script in &scripts {
            let Some(part) = script.parts.iter().find(|part| part.contains(code.trim_end())) else { continue };
            is_covered = true;
            // The part's header differs from the file's if `concat!` has put other text before it.
            let inputs_seen_by_compiler = read_declared_variables(part, INPUTS);
            let undeclared_inputs = &(&read_variables & &script.inputs) - &inputs_seen_by_compiler;
            assert!(undeclared_inputs.is_empty(), "{file} in {} does not declare {undeclared_inputs:?}", script.name);
        }
        assert!(is_covered, "{file} is a part of no script");
    }
}
