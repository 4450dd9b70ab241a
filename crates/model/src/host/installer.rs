//! The command that installs missing programs on a host.

/// The package managers, by their programs, and the command of each.
const INSTALLERS: [(&str, &str); 6] = [
    ("apt-get", "apt-get install"),
    ("dnf", "dnf install"),
    ("yum", "yum install"),
    ("tdnf", "tdnf install"),
    ("zypper", "zypper install"),
    ("pacman", "pacman -S"),
];

/// The programs that `observe.sh` looks for, the preferred one first.
pub fn programs() -> String {
    INSTALLERS.map(|(program, _)| program).join(" ")
}

fn package<'a>(installer: &str, program: &'a str) -> &'a str {
    match (program, installer) {
        ("tar" | "gzip" | "grep" | "sed" | "curl" | "age", _) => program,
        ("semanage", _) => "policycoreutils-python-utils",
        ("find", _) => "findutils",
        ("flock", _) => "util-linux",
        ("systemctl" | "journalctl" | "systemd-run", _) => "systemd",
        ("ss" | "ip", "dnf" | "yum") => "iproute",
        ("ss" | "ip", _) => "iproute2",
        ("ssh", "apt-get") => "openssh-client",
        ("ssh", "pacman") => "openssh",
        ("ssh", _) => "openssh-clients",
        _ => "coreutils",
    }
}

/// What to do about missing programs. `installer` is the program that the host has for that.
#[must_use]
pub fn install_hint<'a>(installer: Option<&str>, programs: impl IntoIterator<Item = &'a str>) -> String {
    let known = INSTALLERS.iter().find(|(program, _)| Some(*program) == installer);
    let mut packages: Vec<&str> =
        programs.into_iter().map(|program| package(installer.unwrap_or_default(), program)).collect();
    packages.sort_unstable();
    packages.dedup();
    match known {
        Some((_, command)) => format!("run `{command} {}` on the host", packages.join(" ")),
        None => format!("install {} on the host", packages.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::install_hint;

    #[test]
    fn each_distribution_has_its_names() {
        for (installer, want) in [
            (Some("apt-get"), "run `apt-get install coreutils findutils iproute2 openssh-client` on the host"),
            (Some("dnf"), "run `dnf install coreutils findutils iproute openssh-clients` on the host"),
            (Some("rm -rf"), "install coreutils, findutils, iproute2, openssh-clients on the host"),
        ] {
            assert_eq!(install_hint(installer, ["ss", "ip", "find", "tee", "df", "ssh"]), want);
        }
    }
}
