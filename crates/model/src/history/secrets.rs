//! Keeps secrets out of the history, which all hosts and all backups have.

use crate::inventory::Inventory;
use common::url_login::require_clear_login;
use etcd::options::list_option_names;

pub const HIDDEN: &str = "(hidden)";

/// The beginnings of systemd's settings whose values are limits, switches, names of units, or paths.
const PUBLIC_UNIT_SETTINGS: &str = "After Allowed Before BindsTo CPU IO Inaccessible Limit Memory Nice NoNew OOM PartOf Private \
    Protect ReadOnly ReadWrite Requires Restart Restrict Slice StartLimit Tasks Timeout Wants";
/// Settings whose names are shown, although their values are not.
const NAMED_UNIT_SETTINGS: &str =
    "Environment EnvironmentFile ExecStartPre ExecStartPost ExecStop ExecStopPost SetCredential";

/// The value of an inventory's key, as far as it can be no secret.
#[must_use]
pub fn hide_in_value(key: &str, value: &str) -> String {
    if key.strip_prefix("settings.").is_some_and(may_setting_be_secret) {
        return HIDDEN.to_owned();
    }
    if key == "unit" {
        let lines = value.trim_start_matches('[').trim_end_matches(']').split(", ");
        let shown: Vec<String> = lines.map(hide_in_unit_line).collect();
        return format!("[{}]", shown.join(", "));
    }
    hide_in_urls(value)
}

/// Nothing is known of an option that etcd does not document.
fn may_setting_be_secret(name: &str) -> bool {
    let has_secret_name = name.ends_with("token") || name.ends_with("password") || name == "discovery";
    has_secret_name || !list_option_names().any(|known| known == name)
}

fn hide_in_unit_line(line: &str) -> String {
    let name = line.split('=').next().unwrap_or_default();
    if line.contains('=') && PUBLIC_UNIT_SETTINGS.split(' ').any(|start| name.starts_with(start)) {
        return line.to_owned();
    }
    if NAMED_UNIT_SETTINGS.split(' ').any(|known| known == name) {
        return format!("{name}={HIDDEN}");
    }
    HIDDEN.to_owned()
}

/// Takes the login and the query out of each URL in a text. Of http and https, the path goes too, since mirrors have tokens there.
#[must_use]
pub fn hide_in_urls(text: &str) -> String {
    edit_urls(text, |scheme, rest| {
        let without_login = remove_login(rest);
        let is_web = scheme.to_lowercase().ends_with("http") || scheme.to_lowercase().ends_with("https");
        let secret_starts: &[char] = if is_web { &['/', '?', '#'] } else { &['?'] };
        match without_login.split_once(secret_starts) {
            Some((public, secret)) if !secret.is_empty() => format!("{public}/…"),
            _ => without_login.to_owned(),
        }
    })
}

/// Takes only the login out of each URL, so that a link to a ticket stays of use.
#[must_use]
pub fn hide_logins_in_urls(text: &str) -> String {
    edit_urls(text, |_scheme, rest| remove_login(rest).to_owned())
}

fn remove_login(url_without_scheme: &str) -> &str {
    let authority_end = url_without_scheme.find(['/', '?', '#']).unwrap_or(url_without_scheme.len());
    let authority = &url_without_scheme[..authority_end];
    if require_clear_login(url_without_scheme).is_err() {
        return HIDDEN;
    }
    let host_start = authority.rfind('@').map_or(0, |at_sign| at_sign + 1);
    &url_without_scheme[host_start..]
}

/// Replaces what follows `://` in each URL. `edit` also gets what precedes it.
fn edit_urls(text: &str, edit: impl Fn(&str, &str) -> String) -> String {
    let mut edited = String::new();
    for word in text.split_inclusive(' ').flat_map(split_list_of_urls) {
        let url = word.trim_end_matches([' ', '`', '\'', '"', ')', ']', ',', ';', ':']);
        let punctuation = &word[url.len()..];
        match url.split_once("://") {
            Some((scheme, rest)) => edited += &format!("{scheme}://{}{punctuation}", edit(scheme, rest)),
            None => edited += &word,
        }
    }
    edited
}

/// Splits a word after each comma that another URL follows. Any other comma may be part of a secret.
fn split_list_of_urls(word: &str) -> Vec<String> {
    let mut urls: Vec<String> = Vec::new();
    for piece in word.split_inclusive(',') {
        let starts_url = piece.split_once("://").is_some_and(|(scheme, _)| scheme.chars().all(char::is_alphanumeric));
        match urls.last_mut() {
            Some(last) if !starts_url => *last += piece,
            _ => urls.push(piece.to_owned()),
        }
    }
    urls
}

/// An error's text without the inventory's secret values, which etcd and systemd quote when they refuse one.
#[must_use]
pub fn hide_in_message(message: &str, inventory: &Inventory) -> String {
    /// Shorter values also occur in ordinary words.
    const SHORTEST_SECRET: usize = 4;
    let mut secrets: Vec<&str> = Vec::new();
    for host in &inventory.hosts {
        for (name, value) in &host.settings {
            if may_setting_be_secret(name) {
                secrets.push(value);
            }
        }
        for line in &host.unit {
            if hide_in_unit_line(line) != *line {
                secrets.extend(line.split_once('=').map(|(_name, value)| value));
                secrets.extend(line.rsplit('=').next());
            }
        }
    }
    let mut text = message.to_owned();
    for secret in secrets {
        if secret.len() >= SHORTEST_SECRET {
            text = text.replace(secret, HIDDEN);
        }
    }
    hide_in_urls(&text)
}

/// The program of a command, without any argument. Users also pass a whole line as the first word.
#[must_use]
pub fn name_program(command: &str) -> &str {
    let first_word = command.split_whitespace().next().unwrap_or_default();
    let is_path = first_word.chars().all(|letter| letter.is_alphanumeric() || "/._-+".contains(letter));
    if is_path { first_word } else { HIDDEN }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::testing::inventory;

    #[test]
    fn values_lose_only_what_may_be_secret() {
        for (key, value, shown) in [
            ("settings.election-timeout", "2500ms", "2500ms"),
            ("settings.auth-token-ttl", "300s", "300s"),
            ("settings.auth-token", "jwt,priv-key=/k", HIDDEN),
            ("settings.some-new-option", "hunter2", HIDDEN),
            ("settings.cors", "https://ada:hunter2@ui.test", "https://ui.test"),
            (
                "unit",
                "[MemoryMax=2G, Environment=A=hunter2, B=hunter2]",
                "[MemoryMax=2G, Environment=(hidden), (hidden)]",
            ),
            ("unit", "[ExecStartPre=/bin/login -p hunter2]", "[ExecStartPre=(hidden)]"),
            (
                "backup.targets",
                "[s3://b/p endpoint=https://s3.test/?t=hunter2]",
                "[s3://b/p endpoint=https://s3.test/…]",
            ),
            ("clients.app", "write /app/, password", "write /app/, password"),
        ] {
            assert_eq!(hide_in_value(key, value), shown);
        }
    }

    #[test]
    fn urls_lose_logins_queries_and_paths() {
        for (text, shown) in [
            ("--release=HTTPS://m.test/hunter2/etcd.tar.gz", "--release=HTTPS://m.test/…"),
            ("cannot get `https://ada:hun/ter@2@m.test`: 401", "cannot get `https://(hidden)`: 401"),
            ("https://m.test/e.tgz?user=bob@corp.test&token=hunter2,b", "https://m.test/…"),
            ("https://a.test:443,https://ada:hun,ter2@b.test:443", "https://a.test:443,https://b.test:443"),
            ("ssh://ada:hunter2@nas/etcd", "ssh://nas/etcd"),
            ("file:///srv/etcd.tar.gz and s3://b/prod.db", "file:///srv/etcd.tar.gz and s3://b/prod.db"),
        ] {
            assert_eq!(hide_in_urls(text), shown);
        }
        assert_eq!(hide_logins_in_urls("see https://a:b@t.test/7?x=1"), "see https://t.test/7?x=1");
        assert_eq!(hide_logins_in_urls("see https://t.test/7?by=ada@t.test"), "see https://t.test/7?by=ada@t.test");
        assert_eq!(hide_logins_in_urls("see https://ada:hun@ter/2@t.test"), "see https://(hidden)");
    }

    #[test]
    fn messages_lose_the_values_that_they_quote() {
        let text = "cluster: p\netcd: { version: 3.6.14, settings: { auth-token: hunter2 } }\nunit: [Environment=A=swordfish]\n\
                    hosts: [{ name: a, address: 10.0.0.1 }]\n";
        assert_eq!(hide_in_message("bad hunter2, swordfish", &inventory(text)), "bad (hidden), (hidden)");
    }

    #[test]
    fn a_program_has_no_arguments() {
        for (command, program) in [("/bin/ls", "/bin/ls"), ("curl -u a:b", "curl"), ("TOKEN=hunter2", HIDDEN)] {
            assert_eq!(name_program(command), program);
        }
    }
}
