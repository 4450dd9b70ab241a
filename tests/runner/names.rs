//! Finds out from the source files, before any build, whether a test program can have a test of some name.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// The words of which the names of a program's tests consist. There may be more words than tests use.
#[derive(Default)]
pub struct Names {
    modules: BTreeSet<String>,
    tests: BTreeSet<String>,
}

fn split_identifiers(text: &str) -> Vec<&str> {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_').filter(|word| !word.is_empty()).collect()
}

impl Names {
    /// Reads all Rust files in and below the folder of `source`. The names of the tests begin with `library`, if that is set.
    pub fn read(source: &Path, library: Option<&str>) -> Self {
        let mut names = Self::default();
        names.modules.extend(library.map(str::to_owned));
        let mut paths = vec![source.parent().unwrap().to_owned()];
        while let Some(path) = paths.pop() {
            if path.is_dir() {
                paths.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                names.add_source(&fs::read_to_string(path).unwrap());
            }
        }
        names
    }

    /// Takes the words from the paths in a file, such as `module::test`. The lab lists its tests in that way.
    pub fn from_paths(text: &str) -> Self {
        let paths = text.split_whitespace().filter(|word| word.contains("::"));
        let words: BTreeSet<String> = paths.flat_map(split_identifiers).map(str::to_owned).collect();
        Self { modules: words.clone(), tests: words }
    }

    /// Adds the modules of one file, and its functions that have a test attribute.
    pub fn add_source(&mut self, text: &str) {
        let mut is_after_test_attribute = false;
        for line in text.lines().map(str::trim) {
            is_after_test_attribute |= line.starts_with("#[test]") || line.starts_with("#[tokio::test");
            if !line.contains("mod ") && !line.contains("fn ") {
                continue;
            }
            for pair in split_identifiers(line).windows(2) {
                if pair[0] == "mod" {
                    self.modules.insert(pair[1].to_owned());
                } else if pair[0] == "fn" && is_after_test_attribute {
                    self.tests.insert(pair[1].to_owned());
                    is_after_test_attribute = false;
                }
            }
        }
    }

    /// Whether the name of a test can contain `filter`.
    pub fn can_match(&self, filter: &str) -> bool {
        let mut parts: Vec<&str> = filter.split("::").map(|part| part.trim_matches(':')).collect();
        let last = parts.pop().unwrap();
        let has_modules = parts.iter().all(|part| self.modules.iter().any(|module| module.ends_with(part)));
        let mut last_names = self.modules.iter().chain(&self.tests);
        if parts.is_empty() {
            last_names.any(|name| name.contains(last))
        } else {
            has_modules && last_names.any(|name| name.starts_with(last))
        }
    }
}
