//! The names of a run and of its user.

use report::{cut, one_line};
use time::OffsetDateTime;
use time::macros::format_description;

/// A unique ID: the time and random digits.
pub(super) fn run_id() -> String {
    let format = format_description!("[year][month][day]T[hour][minute][second]Z");
    let time = OffsetDateTime::now_utc().format(format).unwrap_or_default();
    format!("{time}-{:08x}", rand::random::<u32>())
}

/// The maximum width of a name, in columns.
const MAX_WIDTH: usize = 64;

/// The user and the machine of this process, as `user@host`.
pub(super) fn who() -> String {
    let account =
        account(&std::fs::read_to_string("/etc/passwd").unwrap_or_default(), rustix::process::geteuid().as_raw());
    named(|name| std::env::var(name).ok(), Some(&account), rustix::system::uname().nodename().to_str().ok())
}

/// The name of a user ID in the text of passwd(5), or the ID itself.
fn account(passwd: &str, uid: u32) -> String {
    let uid = uid.to_string();
    let of = |line: &&str| line.split(':').nth(2) == Some(&uid);
    let name = passwd.lines().find(of).and_then(|line| line.split(':').next());
    name.map(str::to_owned).unwrap_or(uid)
}

fn named(variable: impl Fn(&str) -> Option<String>, account: Option<&str>, machine: Option<&str>) -> String {
    let name = |text: &str| {
        let shown = cut(&one_line(text), MAX_WIDTH, "…");
        (!shown.is_empty()).then_some(shown)
    };
    // With sudo, this is the user who called it.
    let user = ["SUDO_USER", "USER", "LOGNAME"].into_iter().find_map(|one| name(&variable(one)?));
    let user = user.or_else(|| account.and_then(name));
    let machine = machine.and_then(name).or_else(|| name(&variable("HOSTNAME")?));
    format!("{}@{}", user.as_deref().unwrap_or("?"), machine.as_deref().unwrap_or("?"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_and_machine() {
        for (variables, account, machine, want) in [
            (&[("USER", "ada")][..], Some("eve"), Some("desk\n"), "ada@desk"),
            (&[("USER", "root"), ("SUDO_USER", "ada")], None, Some("desk"), "ada@desk"),
            (&[("SUDO_USER", ""), ("LOGNAME", "bob"), ("HOSTNAME", "box")], None, None, "bob@box"),
            (&[], Some("eve"), Some("desk"), "eve@desk"),
            (&[], None, None, "?@?"),
            (&[("USER", "a\u{1b}[31m\nb")], None, Some(" "), "a / b@?"),
        ] {
            let variable =
                |name: &str| variables.iter().find(|(n, _)| *n == name).map(|(_, value)| (*value).to_owned());
            assert_eq!(named(variable, account, machine), want);
        }
    }

    #[test]
    fn accounts() {
        let passwd = "root:x:0:0:root:/root:/bin/bash\nada:x:1000:1000::/home/ada:/bin/sh\n";
        for (uid, want) in [(0, "root"), (1000, "ada"), (10, "10")] {
            assert_eq!(account(passwd, uid), want);
        }
    }
}
