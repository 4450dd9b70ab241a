//! The part of `prepare_host` that labels the folders for SELinux. New files inherit the label of their folder.

use crate::host::{HostFacts, with_parameters};
use crate::inventory::Host;
use crate::tasks::Summary;

/// The types that a folder has only because of its place. Any other type is the choice of a policy or of an administrator.
const GENERIC: &str = "default_t root_t unlabeled_t file_t mnt_t var_t var_lib_t usr_t etc_t etc_runtime_t";

/// Each folder with its type. systemd gives a service its own domain only if the program is `bin_t`.
fn desired(host: &Host, with_data: bool) -> Vec<(String, &'static str)> {
    let paths = &host.paths;
    let data =
        [&paths.data].into_iter().chain(&paths.wal).filter(|_| with_data).map(|path| (path.clone(), "var_lib_t"));
    let mut all: Vec<(String, &str)> =
        data.chain([(format!("{}/releases", paths.install), "bin_t"), (paths.config.clone(), "etc_t")]).collect();
    // One may be inside another.
    all.sort();
    all
}

pub(super) fn changes(host: &Host, facts: &HostFacts, with_data: bool) -> Vec<Summary> {
    let is_wrong = |(path, kind): &(String, &str)| {
        let is_replaced = |own: &String| own != kind && GENERIC.split(' ').any(|generic| generic == own);
        let lacks_rule = facts.default_labels.get(path).is_some_and(is_replaced);
        facts.labels.get(path).is_some_and(|own| is_replaced(own) || (own == kind && lacks_rule))
    };
    desired(host, with_data)
        .into_iter()
        .filter(is_wrong)
        .map(|(path, kind)| Summary::new(format!("give {path} the SELinux type {kind}")))
        .collect()
}

/// It needs the function `enter`, and the folders.
pub(super) fn script(host: &Host, with_data: bool) -> String {
    let labels: String = desired(host, with_data).iter().map(|(path, kind)| format!("{kind}:{path} ")).collect();
    with_parameters(&[("LABELS", &labels), ("GENERIC", &GENERIC)], include_str!("labels.sh"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inventory::Inventory;

    #[test]
    fn a_label_without_a_rule_gets_one() {
        let inventory = Inventory::parse("a.yaml".as_ref(), "cluster: a\nhosts: [192.0.2.1]\n").unwrap();
        let of = |kind: &str| [("/opt/etcd/releases".into(), kind.into())].into();
        for (own, default, count) in [("bin_t", "usr_t", 1), ("bin_t", "bin_t", 0), ("etcd_exec_t", "usr_t", 0)] {
            let facts = HostFacts { labels: of(own), default_labels: of(default), ..HostFacts::default() };
            assert_eq!(changes(&inventory.hosts[0], &facts, true).len(), count, "{own} {default}");
        }
    }

    #[test]
    fn only_generic_types_are_replaced() {
        let inventory = Inventory::parse("a.yaml".as_ref(), "cluster: a\nhosts: [192.0.2.1]\n").unwrap();
        for (path, kind, with_data, count) in [
            ("/opt/etcd/releases", "default_t", true, 1),
            ("/opt/etcd/releases", "bin_t", true, 0),
            ("/opt/etcd/releases", "etcd_exec_t", true, 0),
            ("/var/lib/etcd", "var_lib_t", true, 0),
            ("/var/lib/etcd", "unlabeled_t", true, 1),
            ("/var/lib/etcd", "unlabeled_t", false, 0),
        ] {
            let facts = HostFacts { labels: [(path.into(), kind.into())].into(), ..HostFacts::default() };
            assert_eq!(changes(&inventory.hosts[0], &facts, with_data).len(), count, "{path} {kind}");
        }
    }
}
