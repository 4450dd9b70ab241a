//! No type has methods in more than ten files. The methods of such a type do not show which part of it they need.
//!
//! The test reads the sources as rustfmt writes them. Types of one crate that have the same name count as one.

use crate::sources::{list_folder, list_rust_files};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

const MAX_FILES: usize = 10;

/// Returns `text` without the parts in angle brackets.
fn remove_generics(text: &str) -> String {
    let mut plain_text = String::new();
    let mut depth = 0;
    // The arrow in a bound such as `Fn() -> T` closes no bracket.
    for character in text.replace("->", "").chars() {
        match character {
            '<' => depth += 1,
            '>' => depth -= 1,
            _ if depth == 0 => plain_text.push(character),
            _ => {}
        }
    }
    plain_text
}

/// Returns the names of the types that have an inherent `impl` block at the top level of `source`.
fn find_types_with_methods(source: &str) -> Vec<String> {
    let mut type_names = Vec::new();
    for block in format!("\n{source}").split("\nimpl").skip(1) {
        let Some((header, _body)) = block.split_once('{') else { continue };
        let header = remove_generics(header);
        let words: Vec<&str> = header.split_whitespace().take_while(|word| *word != "where").collect();
        // The implementation of a trait has more words: `Trait for Type`.
        if let [type_path] = words[..] {
            type_names.extend(type_path.rsplit("::").next().map(str::to_owned));
        }
    }
    type_names
}

/// Returns for each type the Rust files below `folder` in which it has inherent methods.
fn find_files_by_type(folder: PathBuf) -> io::Result<BTreeMap<String, BTreeSet<PathBuf>>> {
    let mut files_by_type: BTreeMap<String, BTreeSet<PathBuf>> = BTreeMap::new();
    for path in list_rust_files(folder)? {
        for type_name in find_types_with_methods(&fs::read_to_string(&path)?) {
            files_by_type.entry(type_name).or_default().insert(path.clone());
        }
    }
    Ok(files_by_type)
}

#[test]
fn no_type_has_methods_in_more_than_ten_files() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut crate_folders = vec![root.join("src")];
    crate_folders.extend(list_folder(&root.join("tests")).unwrap());
    for package in list_folder(&root.join("crates")).unwrap() {
        crate_folders.extend([package.join("src"), package.join("tests")]);
    }
    let mut types = Vec::new();
    for folder in crate_folders {
        types.extend(find_files_by_type(folder).unwrap());
    }
    assert!(!types.is_empty(), "no sources were read");
    types.retain(|(_, files)| files.len() > MAX_FILES);
    assert!(types.is_empty(), "split these types, or write functions that take only what they use: {types:#?}");
}

#[test]
fn only_inherent_impl_blocks_count() {
    for (source, expected) in [
        ("impl Site {}\n\nimpl super::Runner {}", "Site Runner"),
        ("impl<'a, F: Fn() -> Vec<u8>> Steps<'a, F> {}", "Steps"),
        ("impl<F> Steps<F>\nwhere\n    F: for<'a> Fn(&'a str),\n{}", "Steps"),
        ("impl<T> From<T>\n    for Site {}", ""),
        ("fn run(\n    work: impl Future,\n) {}", ""),
    ] {
        assert_eq!(find_types_with_methods(source).join(" "), expected, "{source}");
    }
}
