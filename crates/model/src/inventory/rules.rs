//! Rules for names, addresses and paths.
//!
//! The rules are strict because file names, URLs, unit files and remote scripts contain these values.

use common::url_login::require_clear_login;
use common::words::{ValueProblem, quoted};
use std::net::IpAddr;

type Verdict = Result<(), ValueProblem>;

/// Reports the first fault that applies. A fault is a condition, what is wrong, and the help. `noun` precedes the value.
fn judge(noun: &str, value: &str, faults: &[(bool, &str, &str)]) -> Verdict {
    match faults.iter().find(|(applies, ..)| *applies) {
        Some((_, fault, help)) => Err(ValueProblem::new(format!("{noun}{} {fault}", quoted(value))).help(*help)),
        None => Ok(()),
    }
}

/// Whether a text consists of letters, digits and these other characters.
fn consists_of(text: &str, others: &str) -> bool {
    text.chars().all(|c| c.is_ascii_alphanumeric() || others.contains(c))
}

fn is_number(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

/// The name of a cluster or a member. etcd allows more, but `=` and `,` break `--initial-cluster`, and `/` breaks a path.
pub(super) fn name(noun: &str, name: &str) -> Verdict {
    let valid = name.starts_with(|c: char| c.is_ascii_alphanumeric()) && consists_of(name, "._-") && name.len() <= 63;
    let help = "letters, digits, `.`, `_` and `-`, beginning with a letter or digit, 63 characters at most";
    judge("", name, &[(!valid, &format!("is not a {noun} name"), help)])
}

/// The name of a member's unit. It must not be that of a service of the system, or of the unit that rolls changes back. An adopted
/// member has its name already.
pub(super) fn service(name: &str, is_adopted: bool) -> Verdict {
    let valid = name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && consists_of(name, "._@-")
        && !name.ends_with(['-', '@'])
        && name.len() <= 63
        && name.split('-').all(|word| word != "rollback")
        && (is_adopted || name.contains("etcd"));
    let help = "a name of letters, digits and `._@-` with `etcd` in it, for example `etcd-events`";
    judge("", name, &[(!valid, "is not a name for the service", help)])
}

/// A line of a unit. It must not change how the member starts, or set options of etcd past the checks.
pub(super) fn unit_line(line: &str) -> Verdict {
    const OWN: [&str; 5] = ["EnvironmentFile", "Group", "Type", "UnsetEnvironment", "User"];
    let (key, value) = line.split_once('=').unwrap_or_default();
    let is_line = !key.is_empty() && consists_of(key, "") && !line.contains(char::is_control) && !line.ends_with('\\');
    let sets_option = key == "Environment" && (value.contains("ETCD_") || value.contains("HA_"));
    let faults = [
        (!is_line, "is not a line of a unit", "write one setting of systemd, for example `Nice=-10`"),
        (key.starts_with("Exec") || OWN.contains(&key), "changes how etcd starts", "etcd-ha sets that; leave it out"),
        (sets_option, "sets an option of etcd", "write it into `etcd.settings`"),
    ];
    judge("", line, &faults)
}

/// Whether the text has only the characters of a calendar expression.
pub(super) fn is_schedule(text: &str) -> bool {
    consists_of(text, " *,./:~_+-")
}

/// Whether the inventory's `unit` may have this line.
#[must_use]
pub fn is_unit_line(line: &str) -> bool {
    unit_line(line).is_ok()
}

/// The fingerprint of a host key, as `ssh-keygen -l` prints it.
pub(super) fn fingerprint(text: &str) -> Verdict {
    let digest = text.strip_prefix("SHA256:").map(|digest| digest.trim_end_matches('='));
    let valid = digest.is_some_and(|digest| digest.len() == 43 && consists_of(digest, "+/"));
    let help =
        "as `ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub` prints it on the host: `SHA256:` and 43 characters";
    judge("", text, &[(!valid, "is not the fingerprint of a host key", help)])
}

/// The address of a member for peers and clients.
pub(super) fn address(address: &str) -> Verdict {
    // An IPv4-mapped IPv6 address has to be a valid IPv4 address.
    if let Ok(ip) = address.parse::<IpAddr>().map(|ip| ip.to_canonical()) {
        let (broadcast, local) = match ip {
            IpAddr::V4(v4) => (v4.is_broadcast(), v4.octets()[0] == 0),
            IpAddr::V6(v6) => (false, v6.is_unicast_link_local()),
        };
        let own = "give the address that the other members connect to";
        let faults = [
            (broadcast, "is the broadcast address", own),
            (ip.is_unspecified(), "means every address, not one", own),
            (ip.is_multicast(), "is a multicast address", own),
            (local, "is not reachable from other machines", own),
        ];
        return judge("address ", address, &faults);
    }
    let port = address.rsplit_once(':').is_some_and(|(host, port)| !host.contains(':') && is_number(port));
    let numbers = !address.is_empty() && is_number(&address.replace('.', ""));
    let dns_name = "DNS names are labels of letters, digits and `-`, separated by dots (RFC 1123)";
    let faults = [
        (address.contains("://"), "is a URL", "give only the host: an IP address or a DNS name"),
        (address.contains('@'), "has a user", "set it with `ssh.user`"),
        (address.contains('/'), "has a prefix length", "give only the address"),
        (address.starts_with('['), "has brackets", "write IPv6 addresses without brackets: `fd00::1`"),
        (address.contains('%'), "has a zone", "an address with a zone is only valid on one machine"),
        (port, "has a port", "set ports with `etcd.client_port`, `etcd.peer_port` and `ssh.port`"),
        (numbers, "is not an IPv4 address", "four numbers from 0 to 255: `10.19.0.55`"),
        (address.contains(':'), "is not an IPv6 address", "for example `fd00::1`"),
        (!is_dns_name(address), "is neither an IP address nor a DNS name", dns_name),
    ];
    judge("address ", address, &faults)
}

/// RFC 1123, section 2.1: labels of letters, digits and hyphens, of which the last is not a number.
fn is_dns_name(name: &str) -> bool {
    let label = |label: &str| {
        (1..=63).contains(&label.len()) && consists_of(label, "-") && !label.starts_with('-') && !label.ends_with('-')
    };
    name.len() <= 253 && name.split('.').all(label) && !name.rsplit('.').next().is_some_and(is_number)
}

pub fn is_loopback(address: &str) -> bool {
    match address.parse::<IpAddr>() {
        Ok(ip) => ip.to_canonical().is_loopback(),
        Err(_) => address.eq_ignore_ascii_case("localhost") || address.to_ascii_lowercase().ends_with(".localhost"),
    }
}

/// The canonical form of an address, for comparisons.
pub(super) fn canonical_address(address: &str) -> String {
    match address.parse::<IpAddr>() {
        Ok(ip) => ip.to_canonical().to_string(),
        Err(_) => address.to_ascii_lowercase(),
    }
}

/// A login name. `useradd` allows less, but directories have names like `CORP\ada`, `ada@corp.example`, `Ada King` and `web01$`.
/// None of them can start a command or an option if `%r` puts it into a ProxyCommand.
pub(super) fn user(user: &str) -> Verdict {
    let is_word = |word: &str| {
        word.starts_with(|c: char| c.is_alphanumeric() || c == '_')
            && word.chars().all(|c| c.is_alphanumeric() || "._@+-/%#".contains(c))
    };
    let valid = user.strip_suffix('$').unwrap_or(user).split([' ', '\\']).all(is_word) && user.len() <= 256;
    let help = "letters, digits and `._@+-/%#`; a backslash or a space only between words";
    judge("", user, &[(!valid, "is not a user name", help)])
}

/// Folders of the system. etcd-ha would change their owner and mode.
const SYSTEM: &str = "/bin /boot /dev /etc /etc/systemd /etc/systemd/system /home /lib /lib64 /media /mnt /opt /proc /root \
    /run /sbin /srv /sys /tmp /usr /usr/bin /usr/lib /usr/lib64 /usr/local /usr/local/bin /usr/local/lib /usr/local/sbin \
    /usr/sbin /usr/share /var /var/cache /var/lib /var/log /var/run /var/spool /var/tmp";

/// Folders whose files a reboot or a clean-up service deletes.
const TEMPORARY: [&str; 7] = ["/dev", "/proc", "/run", "/sys", "/tmp", "/var/run", "/var/tmp"];

/// A path on a host.
pub(super) fn remote_path(path: &str) -> Verdict {
    let invalid = path.chars().find(|c| !c.is_ascii_alphanumeric() && !"._/@+-".contains(*c));
    let contains = format!("contains {}", quoted(&invalid.map(String::from).unwrap_or_default()));
    let longer_form = path.split('/').skip(1).any(|part| matches!(part, "" | "." | ".."));
    let faults = [
        (!path.starts_with('/'), "is not absolute", "paths on the hosts begin with `/`"),
        (invalid.is_some(), contains.as_str(), "use letters, digits and `.`, `_`, `/`, `@`, `+`, `-`"),
        (longer_form, "is not in its shortest form", "no `..`, no `.`, no `//`, no `/` at the end"),
        (path.len() > 200, "is too long", "200 characters at most"),
    ];
    judge("path ", path, &faults)
}

/// Checks the folders on a host, given by their keys. Returns the keys that each finding is about.
///
/// The data folder belongs to the etcd user, so it contains no other folder. etcd-ha deletes unknown files in
/// `<install>/releases` and `<config>/generations`, so these contain no other folder either.
pub(super) fn folders(
    folders: &[(&'static str, &str)],
    is_adopted: bool,
) -> Vec<(&'static str, Option<&'static str>, ValueProblem)> {
    let reserved = folders.iter().filter_map(|(key, path)| match *key {
        // Others put the data and the log side by side.
        "wal" if is_adopted => None,
        "data" | "wal" => {
            Some((*key, (*path).to_owned(), "only etcd uses this folder: choose another one for one of them"))
        }
        "install" => {
            Some((*key, format!("{path}/releases"), "etcd-ha deletes other files there: choose another folder"))
        }
        "config" => {
            Some((*key, format!("{path}/generations"), "etcd-ha deletes other files there: choose another folder"))
        }
        _ => None,
    });
    let reserved: Vec<_> = reserved.collect();
    let mut findings = Vec::new();
    for (index, (key, path)) in folders.iter().enumerate() {
        let mut add =
            |other, message: String, help: &str| findings.push((*key, other, ValueProblem::new(message).help(help)));
        if *key != "bin" && SYSTEM.split_whitespace().any(|folder| folder == *path) {
            let help = format!("use a separate folder, for example `{path}/etcd`");
            add(None, format!("`paths.{key}` is the system's folder `{path}`"), &help);
        } else if TEMPORARY.iter().any(|folder| is_within(path, folder)) {
            let message = format!("`paths.{key}` is `{path}`, which does not survive a reboot or a clean-up");
            add(None, message, "use a permanent folder, for example under `/var/lib` or `/opt`");
        }
        for (other, _) in folders.iter().take(index).filter(|(_, same)| same == path) {
            let message = format!("`paths.{other}` and `paths.{key}` are the same folder, `{path}`");
            add(Some(*other), message, "use a separate folder for each");
        }
        for (other, folder, help) in reserved.iter().filter(|(_, folder, _)| path != folder && is_within(path, folder))
        {
            add(Some(*other), format!("`paths.{key}` (`{path}`) is in `{folder}`"), help);
        }
    }
    findings
}

/// Whether `path` is `folder` or in it.
fn is_within(path: &str, folder: &str) -> bool {
    path.strip_prefix(folder).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// A field of a certificate's subject. RFC 5280, appendix A.1, sets the maximum length.
pub(super) fn subject_field(value: &str, max: usize) -> Verdict {
    let untidy = value.chars().any(char::is_control) || value.trim() != value;
    let limit = format!("{max} characters at most (RFC 5280)");
    let faults = [
        (untidy, "is not valid in a certificate's subject", "no control characters, no spaces around it"),
        (value.chars().count() > max, "is too long for a certificate's subject", limit.as_str()),
    ];
    judge("", value, &faults)
}

/// The country of a certificate's subject.
pub(super) fn country(value: &str) -> Verdict {
    let valid = value.len() == 2 && value.bytes().all(|byte| byte.is_ascii_uppercase());
    judge("", value, &[(!valid, "is not a country code", "two capital letters (ISO 3166), for example `DE`")])
}

/// A SHA-256 digest in hex.
pub(super) fn digest(value: &str) -> Verdict {
    let valid = value.len() == 64 && value.bytes().all(|byte| byte.is_ascii_hexdigit());
    judge("", value, &[(!valid, "is not a SHA-256 digest", "64 hexadecimal digits, as `sha256sum` prints them")])
}

/// The URL of a release archive, with placeholders.
pub(super) fn release_url(url: &str) -> Verdict {
    require_clear_login(url).map_err(|error| ValueProblem::new(format!("the release URL cannot be used: {error}")))?;
    let (scheme, rest) = url.split_once("://").unwrap_or_default();
    let malformed = rest.is_empty()
        || url.chars().any(|c| c.is_control() || c.is_whitespace())
        || (scheme == "file" && !rest.starts_with('/'));
    let unsupported = !["https", "http", "file"].contains(&scheme);
    let schemes = "`https://…`, `http://…` or `file:///…`; a local file is `release.archive`";
    let faults = [
        (!url.contains("://"), "is not a URL", schemes),
        (unsupported, "has an unsupported protocol", schemes),
        (malformed, "is not a URL", "no spaces; three slashes after `file:`"),
    ];
    judge("", url, &faults)?;
    placeholders(url)
}

/// Only `{version}` and `{arch}` are replaced.
pub(super) fn placeholders(template: &str) -> Verdict {
    let unknown = template.replace("{version}", "").replace("{arch}", "").contains(['{', '}']);
    judge("", template, &[(unknown, "has an unknown placeholder", "use `{version}` and `{arch}`")])
}

/// Whether `extra_names` accepts this: an address, or a DNS name that may begin with `*.`. Clients refuse that
/// before a top-level domain.
pub fn is_extra_name(name: &str) -> bool {
    address(
        &name
            .strip_prefix("*.")
            .filter(|domain| domain.contains('.'))
            .map_or(name.to_owned(), |domain| format!("a.{domain}")),
    )
    .is_ok()
}
