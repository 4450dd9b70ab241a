//! The playbooks in the binary.

const EMBEDDED: &[(&str, &str)] = &[
    ("certs", include_str!("../../playbooks/certs.yaml")),
    ("certs-outage", include_str!("../../playbooks/certs-outage.yaml")),
    ("deploy", include_str!("../../playbooks/deploy.yaml")),
    ("destroy", include_str!("../../playbooks/destroy.yaml")),
    ("destroy-data", include_str!("../../playbooks/destroy-data.yaml")),
    ("drill", include_str!("../../playbooks/drill.yaml")),
    ("maintain", include_str!("../../playbooks/maintain.yaml")),
    ("health", include_str!("../../playbooks/health.yaml")),
    ("reboot", include_str!("../../playbooks/reboot.yaml")),
    ("reboot-all", include_str!("../../playbooks/reboot-all.yaml")),
    ("reboot-if-required", include_str!("../../playbooks/reboot-if-required.yaml")),
    ("remove", include_str!("../../playbooks/remove.yaml")),
    ("remove-forget", include_str!("../../playbooks/remove-forget.yaml")),
    ("repair-alarm", include_str!("../../playbooks/repair-alarm.yaml")),
    ("repair-cancel-join", include_str!("../../playbooks/repair-cancel-join.yaml")),
    ("repair-certificates", include_str!("../../playbooks/repair-certificates.yaml")),
    ("repair-files", include_str!("../../playbooks/repair-files.yaml")),
    ("repair-remove", include_str!("../../playbooks/repair-remove.yaml")),
    ("repair-remove-wrong", include_str!("../../playbooks/repair-remove-wrong.yaml")),
    ("replace", include_str!("../../playbooks/replace.yaml")),
    ("restart", include_str!("../../playbooks/restart.yaml")),
    ("restore", include_str!("../../playbooks/restore.yaml")),
    ("restore-cancel", include_str!("../../playbooks/restore-cancel.yaml")),
    ("restore-discard", include_str!("../../playbooks/restore-discard.yaml")),
    ("restore-return", include_str!("../../playbooks/restore-return.yaml")),
    ("restore-undo", include_str!("../../playbooks/restore-undo.yaml")),
    ("rollback", include_str!("../../playbooks/rollback.yaml")),
    ("start", include_str!("../../playbooks/start.yaml")),
    ("stop", include_str!("../../playbooks/stop.yaml")),
    ("stop-old", include_str!("../../playbooks/stop-old.yaml")),
    ("stop-some", include_str!("../../playbooks/stop-some.yaml")),
];

/// The names of the embedded playbooks.
pub fn names() -> impl Iterator<Item = &'static str> {
    EMBEDDED.iter().map(|(name, _)| *name)
}

/// The text of an embedded playbook.
#[must_use]
pub fn embedded(name: &str) -> Option<&'static str> {
    EMBEDDED.iter().find(|(other, _)| *other == name).map(|(_, text)| *text)
}
