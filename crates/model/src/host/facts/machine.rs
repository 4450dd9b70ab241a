//! The facts about a host's operating system.

use std::collections::{BTreeMap, BTreeSet};

/// The operating system.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct System {
    /// `uname -s`.
    pub kernel: String,
    /// `uname -m`.
    pub machine: String,
    /// The content of /etc/machine-id.
    pub machine_id: String,
    /// The kernel's ID of this boot. Containers share it with their host.
    pub boot_id: String,
    /// Whether etcd-ha itself runs on this host.
    pub is_controller: bool,
    /// The host's clock, in seconds since the epoch.
    pub clock: Option<f64>,
    /// How far the host's clock is ahead of the controller's, in seconds. Includes the time that the answer took.
    pub clock_skew: Option<f64>,
    /// Whether etcd's system user exists.
    pub has_etcd_user: bool,
    /// Whether systemd is PID 1.
    pub booted_by_systemd: bool,
    /// systemd's version.
    pub systemd: Option<u32>,
    /// Whether systemd fails to start services from which it should hide files. Only tested before the first deploy.
    pub hides_nothing: bool,
}

/// How scripts run on a host.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Login {
    /// The user ID of scripts. It should be 0.
    pub uid: Option<u32>,
    /// Whether sudo cannot resolve the host's own name, and may wait for DNS each time.
    pub own_name_unknown: bool,
    /// Whether sudo writes the input of scripts into a log.
    pub input_logged: bool,
    /// Why the host must not get secrets: the message and the hint.
    pub distrust: Option<(String, Option<String>)>,
}

/// The programs and packages of the distribution.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Programs {
    /// Required commands that are missing.
    pub missing_required: Vec<String>,
    /// Missing commands without which a member still runs.
    pub missing_optional: Vec<&'static str>,
    pub has_kubeadm: bool,
    /// The program that installs packages.
    pub installer: Option<String>,
    /// Installed packages that would interfere with the member. After the first deploy, only those that have a unit by its name.
    pub packages: BTreeSet<Package>,
}

/// The labels of SELinux.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Selinux {
    /// Whether the host has SELinux, but not the program that makes labels permanent.
    pub lacks_semanage: bool,
    /// The SELinux types of the member's folders, by their paths.
    pub labels: BTreeMap<String, String>,
    /// The types that relabelling would give them. Empty without `semanage`, and without the folders that can have no rule.
    pub default_labels: BTreeMap<String, String>,
}

/// A package of the distribution.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Package {
    /// Its name.
    pub name: String,
    /// Whether it is a Debian package, and not an RPM.
    pub is_deb: bool,
}

impl System {
    /// The seconds to add to a time of the controller to get the host's. Zero if the skew is unknown, or so small that it may
    /// only be the delay of the host's answer.
    #[must_use]
    pub fn clock_correction(&self) -> f64 {
        const MIN_SKEW: f64 = 2.0;
        self.clock_skew.filter(|skew| skew.is_finite() && skew.abs() > MIN_SKEW).unwrap_or_default()
    }
}

impl Package {
    /// A package that `dpkg` or `rpm` knows. `None` if that cannot be its name, since the host is not trusted.
    pub fn new(manager: &str, name: &str) -> Option<Self> {
        let valid = name.starts_with(|c: char| c.is_ascii_alphanumeric())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "+-._:".contains(c));
        valid.then(|| Self { name: name.to_owned(), is_deb: manager == "dpkg" })
    }

    /// The command that removes it with everything that it left.
    #[must_use]
    pub fn removal(&self) -> String {
        format!("{} {}", if self.is_deb { "apt-get purge" } else { "dnf remove" }, self.name)
    }

    /// The command that removes it without its scripts. They would stop a member that runs beside it, and delete its data.
    #[must_use]
    pub fn quiet_removal(&self) -> String {
        let name = &self.name;
        if self.is_deb {
            format!("rm -f /var/lib/dpkg/info/{name}.prerm /var/lib/dpkg/info/{name}.postrm && apt-get purge {name}")
        } else {
            format!("rpm -e --noscripts {name}")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::System;

    #[test]
    fn a_slow_answer_corrects_no_time() {
        for (clock_skew, expected) in [(None, 0.0), (Some(-0.4), 0.0), (Some(f64::NAN), 0.0), (Some(-90.0), -90.0)] {
            let correction = System { clock_skew, ..System::default() }.clock_correction();
            assert!((correction - expected).abs() < f64::EPSILON, "{clock_skew:?}");
        }
    }
}
