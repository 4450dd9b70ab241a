//! Which tier may skip a test, and for which reason.

use crate::tier::Tier;
use std::collections::BTreeSet;

/// What a test has printed after `skipped: `.
pub fn reasons(output: &str) -> BTreeSet<&str> {
    output.lines().filter_map(|line| Some(line.split_once("skipped: ")?.1)).collect()
}

/// Why the test fails instead, with the command that provides what is missing.
pub fn refusal(reason: &str, tier: Tier) -> Option<String> {
    let remedy = match reason {
        _ if tier == Tier::Quick || reason.starts_with("there is no release of etcd") => return None,
        // No command provides a controller that the kernel has given to cgroups v1.
        _ if reason.starts_with("cgroups v2 lack the controller") => return None,
        // A bare machine may lack these, and Debian's packages do not provide them.
        "there is no micromamba" | "there is no loop device" if tier == Tier::Ci => return None,
        "there is no micromamba" => "bash <(curl -L https://micro.mamba.pm/install.sh)",
        "there is no loop device" => "modprobe loop",
        _ if reason.ends_with("cgroups v1") => {
            let option = "systemd.unified_cgroup_hierarchy=0";
            return Some(format!("the tier `{}` fails, since {reason}; boot with `{option}`\n", tier.name()));
        }
        _ if reason.ends_with("file descriptors") => "ulimit -n 65536",
        _ => "tests/lab/install-needs",
    };
    Some(format!("the tier `{}` fails, since {reason}; run `{remedy}`\n", tier.name()))
}
