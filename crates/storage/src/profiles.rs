//! The profiles in AWS's files `credentials` and `config`, and in other files with `NAME=value` lines.

use crate::secret::read_secret;
use common::files::without_byte_order_mark;
use common::storage::SecretSource;
use std::collections::BTreeMap;
use std::path::PathBuf;
use zeroize::Zeroizing;

pub(crate) const DEFAULT: &str = "default";

/// Reads a variable of the environment.
pub(crate) type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

/// The values by their names in lower case.
pub(crate) type Profile = BTreeMap<String, Zeroizing<String>>;

pub(crate) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// The profiles that have values, with their names. The lines before the first name are a profile with an empty one.
pub(crate) fn parse(text: &str) -> Vec<(String, Profile)> {
    let mut profiles = vec![(String::new(), Profile::new())];
    for line in without_byte_order_mark(text).lines().map(str::trim) {
        if let Some((name, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            profiles.push((name.trim().trim_start_matches("profile ").trim().to_owned(), Profile::new()));
        } else if let Some((name, value)) = line.trim_start_matches("export ").split_once('=')
            && !line.starts_with(['#', ';'])
            && let Some((_, profile)) = profiles.last_mut()
        {
            profile.entry(name.trim().to_ascii_lowercase()).or_insert_with(|| value.trim().to_owned().into());
        }
    }
    profiles.retain(|(_, profile)| !profile.is_empty());
    profiles
}

/// A profile in the user's two files. It is empty if they do not have it, or cannot be read.
pub(crate) fn shared(name: &str) -> Profile {
    let mut merged = Profile::new();
    for (other_place, file) in [("AWS_CONFIG_FILE", "config"), ("AWS_SHARED_CREDENTIALS_FILE", "credentials")] {
        let usual = || Some(PathBuf::from(variable("HOME")?).join(".aws").join(file));
        let text =
            variable(other_place).map(PathBuf::from).or_else(usual).map(|path| read_secret(&SecretSource::File(path)));
        let profiles = text.and_then(Result::ok).map(|text| parse(&text)).unwrap_or_default();
        merged.extend(profiles.into_iter().filter(|(other, _)| other == name).flat_map(|(_, profile)| profile));
    }
    merged
}
