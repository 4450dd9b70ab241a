//! Credentials for S3, and where they come from.

use crate::error::StorageError;
use crate::profiles::{self, DEFAULT, Profile, Variables, variable};
use crate::secret::{read_secret, read_secret_of_key};
use common::storage::{Keys, SecretSource};
use std::collections::BTreeMap;
use zeroize::Zeroizing;

/// Credentials for S3: printable ASCII without quotes and backslashes.
pub struct Credentials {
    pub key: Zeroizing<String>,
    pub secret: Zeroizing<String>,
    pub token: Option<Zeroizing<String>>,
}

/// Reads the credentials for this machine.
///
/// # Errors
/// The source cannot be read, or has no credentials.
pub fn load_credentials(keys: &Keys) -> Result<Credentials, StorageError> {
    load_profile("backup.targets.credentials", keys, Some(&profile_name(keys, &variable)))
}

/// Reads the credentials for members. Members get the written profile or the first one, and not the one that this machine uses.
///
/// # Errors
/// As [`load_credentials`].
pub fn load_credentials_for_members(keys: &Keys) -> Result<Credentials, StorageError> {
    load_profile("backup.targets.member_credentials", keys, keys.profile.as_deref())
}

pub(crate) fn profile_name(keys: &Keys, variables: Variables<'_>) -> String {
    keys.profile.clone().or_else(|| variables("AWS_PROFILE")).unwrap_or_else(|| DEFAULT.to_owned())
}

/// Reads the profile `name` from the source in `keys`, or else from the user's own files. Errors name the source by `setting`.
fn load_profile(setting: &str, keys: &Keys, name: Option<&str>) -> Result<Credentials, StorageError> {
    let Some(source) = &keys.source else { return credentials_of_user(keys, name.unwrap_or(DEFAULT)) };
    credentials_in_text(keys, &read_secret_of_key(setting, source)?, name).ok_or_else(|| {
        let profile = keys.profile.as_ref().map(|name| format!("the profile `{name}` in "));
        StorageError::NoCredentials(format!("{}{source}", profile.unwrap_or_default()))
    })
}

fn credentials_in_text(keys: &Keys, text: &str, name: Option<&str>) -> Option<Credentials> {
    if let Ok(json) = serde_json::from_str::<BTreeMap<String, serde_json::Value>>(text) {
        return Credentials::find(|_, field| Some(json.get(field)?.as_str()?.to_owned()));
    }
    let profiles = profiles::parse(text);
    let named = |name: &str| profiles.iter().find(|(other, _)| other == name);
    // `AWS_PROFILE` may be meant for another file.
    let other = || named(DEFAULT).or(profiles.first()).filter(|_| keys.profile.is_none());
    Credentials::in_profile(&name.map_or(profiles.first(), |name| named(name).or_else(other))?.1)
}

fn credentials_of_user(keys: &Keys, name: &str) -> Result<Credentials, StorageError> {
    if let Some(found) = Credentials::find(|name, _| variable(name)).filter(|_| keys.profile.is_none()) {
        return Ok(found);
    }
    let profile = profiles::shared(name);
    // Any keys beside a role only serve to assume it.
    if ["role_arn", "sso_session", "sso_start_url"].iter().any(|key| profile.contains_key(*key)) {
        return Err(StorageError::IndirectProfile(name.to_owned()));
    }
    let found = match (Credentials::in_profile(&profile), profile.get("credential_process")) {
        (None, Some(command)) => {
            credentials_in_text(keys, &read_secret(&SecretSource::Command(command.to_string()))?, None)
        }
        (found, _) => found,
    };
    let is_chosen = keys.profile.is_some() || name != DEFAULT;
    let place = if is_chosen { format!("AWS's profile `{name}`") } else { "the environment".to_owned() };
    found.ok_or(StorageError::NoCredentials(place))
}

impl Credentials {
    fn in_profile(profile: &Profile) -> Option<Self> {
        Self::find(|name, _| Some(profile.get(&name.to_ascii_lowercase())?.trim_matches(['"', '\'']).to_owned()))
    }

    /// `value` gets the name of a variable, and that of the same field in JSON.
    fn find(value: impl Fn(&str, &str) -> Option<String>) -> Option<Self> {
        let plain = |c: char| c.is_ascii_graphic() && !"\"\\".contains(c);
        let get = |variable, field| {
            value(variable, field).map(Zeroizing::new).filter(|text| !text.is_empty() && text.chars().all(plain))
        };
        Some(Self {
            key: get("AWS_ACCESS_KEY_ID", "AccessKeyId")?,
            secret: get("AWS_SECRET_ACCESS_KEY", "SecretAccessKey")?,
            token: get("AWS_SESSION_TOKEN", "SessionToken"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(found: Credentials) -> String {
        format!("{} {} {}", *found.key, *found.secret, *found.token.unwrap_or_default())
    }

    #[test]
    fn the_usual_formats_are_read() {
        for (text, want) in [
            ("AWS_ACCESS_KEY_ID=k\r\nAWS_SECRET_ACCESS_KEY=s=\r\n", Some("k s= ")),
            ("export AWS_ACCESS_KEY_ID='k'\nexport AWS_SECRET_ACCESS_KEY=\"s\"\nAWS_SESSION_TOKEN=t", Some("k s t")),
            ("[a]\naws_access_key_id = k\naws_secret_access_key = s\n[b]\naws_session_token = t", Some("k s ")),
            (r#"{"Version": 1, "AccessKeyId": "k", "SecretAccessKey": "s", "SessionToken": "t"}"#, Some("k s t")),
            (r#"{"AccessKeyId": "k", "SecretAccessKey": "s\"\nurl = x"}"#, None),
            ("AWS_ACCESS_KEY_ID=k", None),
        ] {
            assert_eq!(
                credentials_in_text(&Keys::default(), text, Some(DEFAULT)).map(words).as_deref(),
                want,
                "{text}"
            );
        }
    }

    #[test]
    fn the_profile_is_the_written_one_or_that_of_the_environment_or_the_default() {
        let text = ["first", "default", "profile b"]
            .map(|name| {
                format!(
                    "[{name}]\n# aws_session_token = old\naws_access_key_id = {}\naws_secret_access_key = s\n",
                    &name[..1]
                )
            })
            .concat();
        for (written, of_environment, want) in [
            (None, None, Some("d s ")),
            (None, Some("b"), Some("p s ")),
            (None, Some("other"), Some("d s ")),
            (Some("first"), Some("b"), Some("f s ")),
            (Some("other"), None, None),
        ] {
            let keys = Keys { source: None, profile: written.map(str::to_owned) };
            let name = profile_name(&keys, &|_| of_environment.map(str::to_owned));
            assert_eq!(
                credentials_in_text(&keys, &text, Some(&name)).map(words).as_deref(),
                want,
                "{written:?} {of_environment:?}"
            );
        }
        assert_eq!(
            credentials_in_text(&Keys::default(), &text, None).map(words).as_deref(),
            Some("f s "),
            "for the members"
        );
    }
}
