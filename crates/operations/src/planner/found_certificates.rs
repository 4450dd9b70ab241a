//! The ways to new certificates for adopted members whose own have expired or are lost.

use crate::planner::evidence::{Halt, refused};
use crate::planner::pass::{Draft, Edit};
use crate::request::{Intent, Request};
use diagnosis::command::{Command, adopt_again};
use diagnosis::finding::Finding;
use diagnosis::refusal::CertificateObstacle;
use diagnosis::remedy::{Fix, Remedy};
use diagnosis::rules::key_on_host;
use model::cluster::Cluster;
use model::cluster::bootstrap::find_lost_address;
use model::host::HostFacts;
use model::inventory::{Host, Inventory, without_certificates};
use std::sync::Arc;

/// Whether the host answers, and lacks the certificates for a member: the files that the inventory names, or any for a new host.
fn lacks_certificates(cluster: &Cluster<'_>, host: &Host) -> bool {
    let Some(files) = host.tls.files.as_ref().filter(|_| host.adopted.is_some()) else { return false };
    let Ok(facts) = cluster.node(host).facts().required() else { return false };
    let lacks_file = files.by_name().iter().any(|(name, _)| !facts.tls.sources.contains_key(*name));
    lacks_file || has_certificate_only_for_lost_address(host, facts)
}

/// Whether the host has got a new address that its own certificate files do not name. Peers or clients would refuse them.
fn has_certificate_only_for_lost_address(host: &Host, facts: &HostFacts) -> bool {
    if find_lost_address(host, facts).is_none() {
        return false;
    }
    let lacks_name = |file: &str, name: &str| {
        let certificate = facts.tls.sources.get(file).and_then(|source| pki::Profile::of(&source.certificates));
        certificate.is_some_and(|certificate| !certificate.covers(name))
    };
    lacks_name("peer.pem", host.peer_address()) || lacks_name("server.pem", &host.address)
}

pub(crate) fn can_issue_certificates(cluster: &Cluster<'_>, host: &Host) -> bool {
    !cluster.local.lacks_ca_key && !host.tls.has_peer_ca()
}

/// The command that puts a CA key from a host into the PKI folder, if there is such a key.
fn suggest_command_to_fetch_ca_key(cluster: &Cluster<'_>, host: &Host) -> Option<String> {
    key_on_host(cluster).filter(|_| !host.tls.has_peer_ca()).map(|_| adopt_again(cluster.inventory, "--take-ca-key"))
}

/// The finding without the remedies that need certificates which nothing can issue.
pub(crate) fn drop_fixes_needing_certificates(cluster: &Cluster<'_>, mut finding: Finding) -> Finding {
    let Some(host) = finding.host().and_then(|name| cluster.inventory.host(name)) else { return finding };
    let needs_them =
        |remedy: &Remedy| matches!(remedy, Remedy::Repair(Fix::RestoreFiles | Fix::Remove | Fix::Move | Fix::Rebuild));
    if !finding.remedies.iter().any(needs_them)
        || !lacks_certificates(cluster, host)
        || can_issue_certificates(cluster, host)
    {
        return finding;
    }
    let has_new_address =
        cluster.node(host).facts().is_known_and(|facts| has_certificate_only_for_lost_address(host, facts));
    finding.remedies.retain(|remedy| matches!(remedy, Remedy::Manual(..)));
    finding = finding.outside(if has_new_address {
        "its `certificates` do not name its new address: replace them, or let etcd-ha issue new ones with the CA key"
    } else {
        "it lacks the files of its `certificates`: put them back, or let etcd-ha issue new ones with the CA key"
    });
    if let Some(line) = suggest_command_to_fetch_ca_key(cluster, host) {
        return finding.next([Remedy::Shell(line)]);
    }
    let can_decide = cluster.members.as_ref().is_some_and(|members| members.has_undisputed_quorum());
    finding.next(can_decide.then(|| {
        Remedy::Choose(
            Command::Remove(host.name.clone()),
            "loses that member's vote, until it joins with a new CA".to_owned(),
        )
    }))
}

/// Whether a restore has to leave the host out, since it gets no certificates.
pub(crate) fn stays_without_certificates(cluster: &Cluster<'_>, host: &Host) -> bool {
    lacks_certificates(cluster, host) && !can_issue_certificates(cluster, host)
}

/// In a repair, replace or restore, lets etcd-ha issue certificates for adopted hosts that have lost their certificate files.
/// The last pass (playbook run) then removes the paths of those files from the user's inventory.
pub(crate) fn reissue_lost_certificates(
    request: &Request,
    cluster: &Cluster<'_>,
    passes: &mut [Draft],
) -> Result<(), Halt> {
    if !matches!(request.intent, Intent::Repair | Intent::Replace { .. } | Intent::Restore { .. }) {
        return Ok(());
    }
    let host_names = switch_hosts_with_lost_certificates(&request.inventory, cluster, passes)?;
    if host_names.is_empty() {
        return Ok(());
    }
    if let Some(last_pass) = passes.last_mut() {
        add_edit_for_reissued_certificates(&request.inventory, &host_names, last_pass);
    }
    Ok(())
}

/// Switches each host that has lost its certificate files to certificates that etcd-ha issues, in the passes that write
/// configuration files. Returns the names of those hosts.
fn switch_hosts_with_lost_certificates(
    user_inventory: &Inventory,
    cluster: &Cluster<'_>,
    passes: &mut [Draft],
) -> Result<Vec<String>, Halt> {
    // Each pass has its own inventory, so a host that one pass switches has to be switched in the later ones, too.
    let mut host_names = Vec::new();
    for pass in passes.iter_mut().filter(|pass| pass.stages_config()) {
        host_names.extend(find_hosts_with_lost_certificates(user_inventory, cluster, pass)?);
        switch_to_issued_certificates(pass, &host_names);
    }
    host_names.dedup();
    Ok(host_names)
}

/// Clears the certificate paths of these hosts in the pass's inventory. etcd-ha issues certificates for a host without any.
fn switch_to_issued_certificates(pass: &mut Draft, host_names: &[String]) {
    if host_names.is_empty() {
        return;
    }
    for host in &mut Arc::make_mut(&mut pass.scope.inventory).hosts {
        if host_names.contains(&host.name) {
            host.tls.files = None;
        }
    }
}

/// Returns the names of the hosts that the pass sets up, and that lack the certificate files which the user's inventory names for
/// them. Refuses if etcd-ha cannot issue new certificates for such a host.
fn find_hosts_with_lost_certificates(
    user_inventory: &Inventory,
    cluster: &Cluster<'_>,
    pass: &Draft,
) -> Result<Vec<String>, Halt> {
    let mut host_names = Vec::new();
    for host in pass.hosts_within_limit().filter(|host| host.tls.files.is_some()) {
        if !has_lost_certificate_files(user_inventory, cluster, host) {
            continue;
        }
        if !can_issue_certificates(cluster, host) {
            let adopt_command = suggest_command_to_fetch_ca_key(cluster, host);
            return Err(refused(CertificateObstacle::FoundFilesMissing { host: host.name.clone(), adopt_command }));
        }
        host_names.push(host.name.clone());
    }
    Ok(host_names)
}

/// Whether certificate files were found missing on the machine of `planned_host`. Only the machines in the user's inventory were
/// inspected, so this is false for a host that the plan adds or moves to another address.
fn has_lost_certificate_files(user_inventory: &Inventory, cluster: &Cluster<'_>, planned_host: &Host) -> bool {
    let Some(inspected_host) = user_inventory.host(&planned_host.name) else { return false };
    inspected_host.address == planned_host.address && lacks_certificates(cluster, inspected_host)
}

/// Makes the pass remove the `certificates` key of these hosts from the inventory's file, on top of any edit that it has already.
/// Changes nothing if the text cannot be edited that way.
fn add_edit_for_reissued_certificates(inventory: &Inventory, host_names: &[String], pass: &mut Draft) {
    let original_text = inventory.written();
    let text_so_far = match &pass.edit {
        Some(earlier_edit) => earlier_edit.new.as_str(),
        None => original_text,
    };
    let is_reissued = |name: &str| host_names.iter().any(|host_name| host_name == name);
    let Some(new_text) = without_certificates(text_so_far, is_reissued) else { return };

    let name_list = host_names.join(", ");
    let path = inventory.path.display();
    let note = format!("removed `certificates` of {name_list} from {path}: etcd-ha issues them now");
    if let Some(earlier_edit) = &mut pass.edit {
        earlier_edit.new = new_text;
        earlier_edit.notes.push(note);
    } else {
        let by_hand = format!("remove `certificates` from {name_list} by hand");
        pass.edit = Some(Edit { old: original_text.to_owned(), new: new_text, by_hand, notes: vec![note] });
    }
}
