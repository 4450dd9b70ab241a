//! Turns the short forms and the other spellings of an inventory's values into the one that `schema` describes.
//!
//! Each new value keeps the place of the written one. What has more than one meaning stays as it is, and is refused later.

mod cron;
mod editor_schema;
mod hosts;
mod nodes;

use super::rules;
use crate::yaml::{At, Entry, Node, folded};
use common::units::boolean;
pub use editor_schema::json_schema;
use hosts::address;
pub(super) use hosts::hosts;
pub use hosts::name_for;
use nodes::{change, change_if, each, entry, items, remove_if_off, rename, split, wrap};

/// OpenSSH's names for keys of `ssh`, each with the usual name.
const SSH_ALIASES: [(&str, &str); 3] =
    [("identityfile", "identity"), ("proxyjump", "jump"), ("stricthostkeychecking", "host_key_checking")];
/// Other names for keys of `pki.subject`, each with the usual name.
const SUBJECT_ALIASES: [(&str, &str); 5] =
    [("c", "country"), ("st", "state"), ("l", "locality"), ("o", "organization"), ("organisation", "organization")];
/// Other names for `ecdsa-p256`.
const ECDSA_NAMES: [&str; 4] = ["ecdsa", "p256", "prime256v1", "secp256r1"];

pub(super) fn respell(root: &mut At<Node>) {
    each(root, |key, value| match key {
        "tls" => tls(value),
        "confirm" => change_if(boolean(value.value.text()) == Some(true), value, |_| "always".to_owned()),
        "release" => each(value, release),
        "pki" => each(value, pki),
        "backup" => {
            remove_if_off(value, &["encrypt", "schedule"]);
            each(value, backup);
        }
        "hosts" => {
            hosts(value);
            items(value).iter_mut().for_each(|host| each(host, of_host));
        }
        _ => of_host(key, value),
    });
}

/// `tls: false` stands for both ports, and `true` and `false` for the default and its opposite.
fn tls(section: &mut At<Node>) {
    if boolean(section.value.text()).is_some() {
        let both = ["clients", "peers"].map(|key| entry(key, section.value.text(), &section.span));
        section.value = Node::Map(both.into());
    }
    each(section, |key, value| {
        let (on, off) = match key {
            "clients" | "peers" => ("https", "http"),
            "clientcertificates" => ("identify", "ignore"),
            _ => return,
        };
        if let Some(is_on) = boolean(value.value.text()) {
            change(value, |_| if is_on { on } else { off }.to_owned());
        }
    });
}

fn pki(key: &str, value: &mut At<Node>) {
    match key {
        "key" => change(value, |name| match &*folded(name).replace(' ', "") {
            other if ECDSA_NAMES.contains(&other) => "ecdsa-p256".to_owned(),
            _ => name.replace(' ', "-"),
        }),
        "cakey" => rename(value, &[("file", "file"), ("command", "command")]),
        "subject" => {
            rename(value, &SUBJECT_ALIASES);
            each(value, |key, value| {
                change_if(key == "country" && value.value.text().len() == 2, value, str::to_ascii_uppercase)
            });
        }
        _ => {}
    }
}

fn ssh(section: &mut At<Node>) {
    rename(section, &SSH_ALIASES);
    each(section, |key, value| match key {
        "address" => change(value, address),
        "jump" | "config" if boolean(value.value.text()) == Some(false) => change(value, |_| "none".to_owned()),
        _ => {}
    });
}

/// The keys of a host, of which the whole inventory has some, too.
fn of_host(key: &str, value: &mut At<Node>) {
    match key {
        "address" | "peeraddress" => change(value, address),
        "service" => change(value, |name| name.strip_suffix(".service").unwrap_or(name).to_owned()),
        "certificates" => each(value, |_, path| change(path, remote_path)),
        "extranames" | "listen" => {
            split(value);
            items(value).iter_mut().for_each(|item| change(item, address));
        }
        "paths" => each(value, |_, path| change(path, remote_path)),
        "ssh" => ssh(value),
        "etcd" => etcd(value),
        _ => {}
    }
}

fn etcd(section: &mut At<Node>) {
    remove_if_off(section, &["metrics"]);
    each(section, |key, value| match (key, &mut value.value) {
        ("version", _) => change(value, version),
        ("metrics", Node::Scalar(text)) if boolean(text).is_some() => value.value = Node::Map(Vec::new()),
        ("metrics", _) => wrap(value, "port"),
        ("settings" | "uncheckedsettings", Node::Map(settings)) => settings.iter_mut().for_each(setting),
        ("settings" | "uncheckedsettings", Node::List(flags)) => {
            let flag =
                |flag: &At<Node>| flag.value.text().split_once('=').map(|(name, value)| entry(name, value, &flag.span));
            if let Some(mut settings) = flags.iter().map(flag).collect::<Option<Vec<_>>>() {
                settings.iter_mut().for_each(setting);
                value.value = Node::Map(settings);
            }
        }
        _ => {}
    });
}

/// Users copy options from command lines and environment files.
fn setting((name, value): &mut Entry) {
    change(name, |name| {
        let begins_word =
            |(at, c): (usize, char)| c.is_ascii_uppercase() && name[..at].ends_with(|c: char| c.is_ascii_lowercase());
        let words =
            name.char_indices().flat_map(|letter| begins_word(letter).then_some('-').into_iter().chain([letter.1]));
        let name = words.collect::<String>().to_ascii_lowercase().replace('_', "-");
        name.trim_start_matches('-').trim_start_matches("etcd-").to_owned()
    });
    let text = |node: &At<Node>| matches!(node.value, Node::Scalar(_)).then(|| node.value.text().to_owned());
    let parts: Option<Vec<String>> = match &value.value {
        Node::List(items) => items.iter().map(text).collect(),
        Node::Map(gates) if name.value.text() == "feature-gates" => {
            let gate = |(name, state): &Entry| Some(format!("{}={}", name.value.text(), boolean(&text(state)?)?));
            gates.iter().map(gate).collect()
        }
        _ => None,
    };
    if let Some(parts) = parts {
        value.value = Node::Scalar(parts.join(","));
    }
    change(value, |value| match (name.value.text(), &*value.to_ascii_lowercase()) {
        ("log-level", "warning") => "warn".to_owned(),
        ("tls-min-version" | "tls-max-version", "1.2" | "tlsv1.2") => "TLS1.2".to_owned(),
        ("tls-min-version" | "tls-max-version", "1.3" | "tlsv1.3") => "TLS1.3".to_owned(),
        _ => value.to_owned(),
    });
}

fn release(key: &str, digests: &mut At<Node>) {
    fn digest((key, value): &mut Entry) {
        change(key, |key| {
            common::release::Arch::from_uname(key).map_or_else(|| version(key), |arch| arch.as_str().to_owned())
        });
        change(value, |digest| digest.trim_start_matches("sha256:").to_owned());
        if let Node::Map(archs) = &mut value.value {
            archs.iter_mut().for_each(digest);
        }
    }
    if let ("sha256", Node::Map(entries)) = (key, &mut digests.value) {
        entries.iter_mut().for_each(digest);
    }
}

fn backup(key: &str, value: &mut At<Node>) {
    match key {
        "keep" => wrap(value, "last"),
        // Anything else may be a private key, which no message should repeat as a recipient.
        "encrypt" if value.value.text().starts_with("age1") => wrap(value, "recipients"),
        "encrypt" if matches!(value.value, Node::List(_)) => {
            value.value = Node::Map(vec![(entry("recipients", "", &value.span).0, value.clone())]);
        }
        "schedule" => change(value, cron::calendar),
        "memberfolder" => change(value, remote_path),
        "targets" => {
            if matches!(value.value, Node::Scalar(_) | Node::Map(_)) {
                value.value = Node::List(vec![value.clone()]);
            }
            for target in items(value) {
                wrap(target, "to");
                each(target, |key, value| match key {
                    "to" => change(value, place),
                    "ssh" => ssh(value),
                    _ => {}
                });
            }
        }
        _ => {}
    }
}

fn place(text: &str) -> String {
    match (text.split_once("://"), text.split_once(":/")) {
        (Some((scheme, path)), _) if scheme.eq_ignore_ascii_case("file") && path.starts_with('/') => path.to_owned(),
        (Some((scheme, rest)), _) if !scheme.contains('/') => format!("{}://{rest}", scheme.to_ascii_lowercase()),
        // As for scp. Without a user, it could be a URL that lacks a slash.
        (_, Some((host, folder))) if host.contains('@') && !host.contains('/') => format!("ssh://{host}/{folder}"),
        _ => text.to_owned(),
    }
}

fn version(text: &str) -> String {
    text.strip_prefix(['v', 'V'])
        .filter(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
        .unwrap_or(text)
        .to_owned()
}

/// Without empty parts and `.`. What `..` means depends on the links on the host.
fn remote_path(path: &str) -> String {
    let short: String = path.split('/').filter(|part| !["", "."].contains(part)).flat_map(|part| ["/", part]).collect();
    if path.starts_with('/') && rules::remote_path(&short).is_ok() { short } else { path.to_owned() }
}
