//! The checks of a deploy, for files that a host has kept. Those files have worked once, but data grows, files go, and ports get
//! taken. The checks need no quorum, no release and no CA key.

use super::objection::{Objection, Subject};
use super::overrides::object_to_new_overrides;
use super::quota::database_above_lowered_quota;
use super::setting_files::unusable_files;
use super::taken_ports;
use common::text::human_bytes;
use etcd::options::Options;
use model::cluster::HostNode;
use model::cluster::space::quota_in_file;
use model::desired::config::{settings_in, values};
use model::desired::have_expired;
use model::host::FOUND;
use model::inventory::Host;
use std::collections::BTreeSet;
use std::path::Path;

const DEPLOY_INSTEAD: &str = "revert the edit in the inventory, and deploy";

/// What the files from before the member's last change would break. `generation` is their name.
pub fn object_to_rollback(node: &HostNode<'_>, generation: &str) -> Vec<Objection> {
    let Some(environment) = &node.facts.config.previous_environment else { return Vec::new() };
    let options = values(environment);
    let mut objections = Vec::from_iter(object_to_quota(node, environment));
    objections.extend(object_to_start(node, environment));
    // The unit from before a takeover has its own certificates and drop-ins.
    if generation != FOUND {
        objections.extend(object_to_lost_certificates(node, generation, &options));
        objections.extend(object_to_expired_certificate(node));
        objections.extend(object_to_new_overrides(node.facts, &options));
    }
    objections
}

/// Why etcd would not start on the host with this earlier environment file, whatever its data.
pub fn object_to_start(node: &HostNode<'_>, environment: &str) -> Vec<Objection> {
    let options = values(environment);
    let mut objections = Vec::new();
    for taken_port in taken_ports::object_to_listeners(&options, node.host, node.facts, "") {
        objections.push(taken_port.hint("the earlier files need that port: stop that program first".to_owned()));
    }
    let earlier_entry = Host { settings: settings_in(environment), ..node.host.clone() };
    objections.extend(unusable_files(&earlier_entry, node.facts));
    for (option, path) in &options {
        // The files in the config folder change with the generation.
        let is_of_generation = Path::new(path).starts_with(&node.host.paths.config);
        let is_setting = earlier_entry.settings.contains_key(option);
        if !is_of_generation && !is_setting && node.facts.path_problems.missing_files.contains(path) {
            let message = format!("`{path}` in the earlier option `{option}` does not exist");
            objections.push(Objection::failed(Subject::Files, message).hint("put that file back first".to_owned()));
        }
    }
    objections
}

fn object_to_quota(node: &HostNode<'_>, environment: &str) -> Option<Objection> {
    let quota = quota_in_file(environment);
    let size = database_above_lowered_quota(node, quota)?;
    let message = format!(
        "the earlier files lower its quota to {}, and the database has {} already: no more writes would be accepted",
        human_bytes(quota),
        human_bytes(size)
    );
    Some(
        Objection::failed(Subject::Quota, message)
            .hint("revert all but `quota-backend-bytes` in the inventory, and deploy".to_owned()),
    )
}

/// Objects to each certificate or key that the options name, and that the kept generation no longer has.
fn object_to_lost_certificates(node: &HostNode<'_>, generation: &str, options: &Options) -> Vec<Objection> {
    let Some(kept) = node.facts.config.generations.get(generation) else { return Vec::new() };
    let active_folder = format!("{}/", node.layout().active());
    let needed_files: BTreeSet<&str> =
        options.values().filter_map(|value| value.strip_prefix(&active_folder)).collect();
    let mut objections = Vec::new();
    for name in needed_files {
        if !kept.files.contains_key(name) {
            let message = format!("`{name}` is missing among its earlier files");
            objections.push(Objection::failed(Subject::Files, message).hint(DEPLOY_INSTEAD.to_owned()));
        }
    }
    objections
}

fn object_to_expired_certificate(node: &HostNode<'_>) -> Option<Objection> {
    let now = node.cluster.local.begun;
    let end = pki::not_after(node.facts.tls.previous_certificate.as_ref()?)?;
    // If the present certificates have expired, too, the earlier one breaks nothing.
    if end > now || have_expired(node.facts, now) {
        return None;
    }
    let message = format!("its earlier certificate expired on {}", pki::format_time(end));
    Some(Objection::failed(Subject::Files, message).hint(DEPLOY_INSTEAD.to_owned()))
}
