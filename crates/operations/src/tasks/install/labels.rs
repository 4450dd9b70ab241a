//! The part of `prepare_host` that labels the folders for SELinux. New files inherit the label of their folder.

use crate::tasks::Summary;
use crate::tasks::scripts::{LabelFoldersScript, PrepareHostScript};
use common::script::ScriptSection;
use model::host::HostFacts;
use model::inventory::Host;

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
        let lacks_rule = facts.selinux.default_labels.get(path).is_some_and(is_replaced);
        facts.selinux.labels.get(path).is_some_and(|own| is_replaced(own) || (own == kind && lacks_rule))
    };
    desired(host, with_data)
        .into_iter()
        .filter(is_wrong)
        .map(|(path, kind)| Summary::new(format!("give {path} the SELinux type {kind}")))
        .collect()
}

/// Returns the steps that give the member's folders their SELinux labels. The folders have to exist.
pub(super) fn script(host: &Host, with_data: bool) -> ScriptSection<PrepareHostScript<'static>> {
    let labels: String = desired(host, with_data).iter().map(|(path, kind)| format!("{kind}:{path} ")).collect();
    LabelFoldersScript { labels: &labels, generic: &GENERIC }.section()
}

#[cfg(test)]
mod tests {
    use super::*;
    use common::testing::{SHELLS, run_in, shells};
    use hosts::host::SELINUX;
    use model::host::facts::Selinux;
    use model::inventory::Inventory;

    /// What the script asks of semanage for the folder `@/app/data`, if the policy has these lists. `@` is a temporary folder.
    fn rules(shell: &str, lists: &[(&str, &str)]) -> String {
        let folder = tempfile::Builder::new().prefix("labels").tempdir().unwrap();
        let root = folder.path().canonicalize().unwrap().display().to_string();
        let write =
            |name: &str, text: &str| std::fs::write(format!("{root}/{name}"), text.replace('@', &root)).unwrap();
        for name in ["app/data", "selinux/targeted/contexts/files", "selinux/mls/contexts/files"] {
            std::fs::create_dir_all(format!("{root}/{name}")).unwrap();
        }
        write("selinux/config", "# SELINUXTYPE=mls\nSELINUXTYPE=targeted\n");
        for (name, text) in lists {
            write(&format!("selinux/{}", name.replace('/', "/contexts/files/file_contexts")), text);
        }
        let stand_ins = r#"enter() { cd "$1"; }; stat() { echo u:r:usr_t:s0; }; matchpathcon() { stat; }"#;
        let functions = [SELINUX, include_str!("labels.sh")]
            .concat()
            .replace("/etc/selinux", &format!("{root}/selinux"))
            .replace("/sys/fs/selinux", &format!("{root}/absent"));
        let labels = format!("var_lib_t:{root}/app/data");
        let text = format!("{stand_ins}\n{functions}\nmissing_rules >&2");
        let inputs = LabelFoldersScript { labels: &labels, generic: &GENERIC }.assignments();
        let ran = run_in(shell, &(inputs + &text), b"", None);
        assert_eq!(ran.status, 0, "{}", ran.stderr);
        ran.stderr.replace(&root, "@")
    }

    #[test]
    fn a_rule_fits_the_other_rules_of_the_policy() {
        let added = Some(("-a", "@/app/data"));
        let cases: [(&[(&str, &str)], _); 12] = [
            (&[], added),
            (&[("targeted/.local", "@/app/data(/.*)?    u:r:usr_t:s0\n")], Some(("-m", "@/app/data"))),
            (&[("targeted/", "@/app/data(/.*)?\tu:r:usr_t:s0\n")], Some(("-m", "@/app/data"))),
            (&[("targeted/.local", "/srv@/app/data(/.*)?    u:r:usr_t:s0\n")], added),
            (&[("targeted/.local", "@/app/data(/.*)?    -d    u:r:usr_t:s0\n")], added),
            (&[("mls/.local", "@/app/data(/.*)?    u:r:usr_t:s0\n"), ("mls/.subs", "@/app /opt\n")], added),
            (&[("targeted/.subs", "# a comment\n\n@/ap /opt\n")], added),
            (&[("targeted/.subs", "@/app /opt\n")], Some(("-a", "/opt/data"))),
            (&[("targeted/.subs_dist", "@/app /\n")], Some(("-a", "/data"))),
            (
                &[("targeted/.subs", "@/app /lib\n"), ("targeted/.subs_dist", "/lib /usr/lib\n")],
                Some(("-a", "/usr/lib/data")),
            ),
            (
                &[("targeted/.subs", "@/app /opt\n"), ("targeted/.local", "/opt/data(/.*)? u:r:usr_t:s0\n")],
                Some(("-m", "/opt/data")),
            ),
            (&[("targeted/.subs", "@/app/data /opt\n")], None),
        ];
        for shell in shells(&SHELLS) {
            for (lists, rule) in cases {
                let expected = rule.map(|(verb, path)| format!("fcontext {verb} -t var_lib_t '{path}(/.*)?'\n"));
                assert_eq!(rules(shell, lists), expected.unwrap_or_default(), "{shell}: {lists:?}");
            }
        }
    }

    #[test]
    fn a_label_without_a_rule_gets_one() {
        let inventory = Inventory::parse("a.yaml".as_ref(), "cluster: a\nhosts: [192.0.2.1]\n", None).unwrap();
        let of = |kind: &str| [("/opt/etcd/releases".into(), kind.into())].into();
        for (own, default, count) in [("bin_t", "usr_t", 1), ("bin_t", "bin_t", 0), ("etcd_exec_t", "usr_t", 0)] {
            let facts = HostFacts {
                selinux: Selinux { labels: of(own), default_labels: of(default), ..Selinux::default() },
                ..HostFacts::default()
            };
            assert_eq!(changes(&inventory.hosts[0], &facts, true).len(), count, "{own} {default}");
        }
    }

    #[test]
    fn only_generic_types_are_replaced() {
        let inventory = Inventory::parse("a.yaml".as_ref(), "cluster: a\nhosts: [192.0.2.1]\n", None).unwrap();
        for (path, kind, with_data, count) in [
            ("/opt/etcd/releases", "default_t", true, 1),
            ("/opt/etcd/releases", "bin_t", true, 0),
            ("/opt/etcd/releases", "etcd_exec_t", true, 0),
            ("/var/lib/etcd", "var_lib_t", true, 0),
            ("/var/lib/etcd", "unlabeled_t", true, 1),
            ("/var/lib/etcd", "unlabeled_t", false, 0),
        ] {
            let facts = HostFacts {
                selinux: Selinux { labels: [(path.into(), kind.into())].into(), ..Selinux::default() },
                ..HostFacts::default()
            };
            assert_eq!(changes(&inventory.hosts[0], &facts, with_data).len(), count, "{path} {kind}");
        }
    }
}
