//! The playbooks in the binary.

/// Pairs each name with the text of its file in a folder.
macro_rules! embed {
    ($folder:literal: $($name:literal)*) => { &[$(($name, include_str!(concat!($folder, "/", $name, ".yaml")))),*] };
}

/// The playbooks that a user would copy. The crate links to their folder, so that `cargo package` includes the files.
const TEMPLATES: &[(&str, &str)] = embed!("../../playbooks":
    "certs" "deploy" "destroy" "drill" "health" "maintain" "reboot"
    "remove" "replace" "restart" "restore" "rollback" "start" "stop"
);

/// The variants and single steps that commands choose.
const STEPS: &[(&str, &str)] = embed!("steps":
    "certs-in-place" "certs-outage" "clean-up" "destroy-data" "reboot-all" "reboot-if-required" "remove-forget" "repair-alarm"
    "repair-cancel-join" "repair-certificates" "repair-files" "repair-firewall" "repair-remove" "repair-remove-wrong"
    "restore-cancel" "restore-discard" "restore-return" "restore-undo" "earlier-spec" "stop-old" "stop-some" "repair-address"
    "deploy-job"
);

/// The names of the playbooks that a user would copy.
pub fn names() -> impl Iterator<Item = &'static str> {
    TEMPLATES.iter().map(|(name, _)| *name)
}

/// The text of any embedded playbook.
#[must_use]
pub fn embedded(name: &str) -> Option<&'static str> {
    TEMPLATES.iter().chain(STEPS).find(|(other, _)| *other == name).map(|(_, text)| *text)
}
