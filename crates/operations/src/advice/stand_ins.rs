//! What the preview of advice puts in the place of things that it must not fetch, sign or connect to. Each stand-in is faultless,
//! so that only the observed cluster can cause a refusal.

use crate::planner::evidence::Snapshot;
use crate::request::NamedHost;
use common::release::{Arch, Archive};
use diagnosis::refusal::CertificateObstacle;
use hosts::fleet::TaskError;
use model::cluster::{Cluster, LocalPki};
use model::desired::{CertificateFile, Desired, Membership, sha256};
use model::host::facts::{Login, System};
use model::host::{CertificateSource, HostFacts, UnitState, digest_of};
use model::inventory::{Host, Inventory};
use semver::Version;
use std::net::Ipv6Addr;
use std::path::PathBuf;

const FRESH_NAME: &str = "the-new-host";
/// Addresses that are reserved for documentation. Nothing connects to them.
const FRESH_IPV4: &str = "203.0.113.254";
const FRESH_IPV6: &str = "2001:db8::ffff";

/// Returns the host that a preview uses for the placeholder `NAME=ADDRESS`. Its address has the family of the other hosts.
pub(super) fn name_fresh_host(inventory: &Inventory) -> NamedHost {
    let uses_ipv6 = inventory.hosts.iter().any(|host| host.address.parse::<Ipv6Addr>().is_ok());
    let address = if uses_ipv6 { FRESH_IPV6 } else { FRESH_IPV4 };
    NamedHost { name: FRESH_NAME.to_owned(), address: Some(address.to_owned()) }
}

/// Whether this is the name of the made-up host that a preview uses for the placeholder `NAME=ADDRESS`.
pub(super) fn is_fresh_host(name: &str) -> bool {
    name == FRESH_NAME
}

/// Makes up the facts of a newly installed Linux machine without etcd. It has any certificate files that the inventory expects.
pub(super) fn make_up_fresh_facts(host: &Host) -> HostFacts {
    let mut facts = HostFacts {
        system: System {
            kernel: "Linux".into(),
            machine: "x86_64".into(),
            machine_id: FRESH_NAME.into(),
            boot_id: FRESH_NAME.into(),
            booted_by_systemd: true,
            ..System::default()
        },
        login: Login { uid: Some(0), ..Login::default() },
        unit: UnitState::not_found(),
        ..HostFacts::default()
    };
    if let Some(expected_files) = &host.tls.files {
        for (name, _path) in expected_files.by_name() {
            facts.tls.sources.insert(name.to_owned(), CertificateSource::default());
        }
    }
    facts
}

/// Makes up a PKI folder that knows the CAs and revocations of all hosts. An observation includes the real folder whenever that
/// differs from the hosts, so this is used only if they agree.
pub(super) fn make_up_fitting_pki(cluster: &Cluster<'_>) -> LocalPki {
    let trusted = cluster.trusted();
    LocalPki {
        ca: trusted.clients,
        former_cas: cluster.observed().filter_map(|(_, facts)| facts.trusted_ca()).map(str::to_owned).collect(),
        revoked: cluster.observed().flat_map(|(_, facts)| facts.tls.revoked.clone()).collect(),
        ..LocalPki::default()
    }
}

/// Makes up an empty, intact backup of the cluster. Opening the real one would mean a download.
pub(super) fn make_up_backup(name: &str) -> Snapshot {
    Snapshot { name: name.to_owned(), sha256: sha256(name), ..Snapshot::default() }
}

/// Computes the files that a host should have, without a download and without the CA's key. The host is assumed to keep its
/// certificates, and its build of etcd.
pub(super) fn estimate_desired_files(
    cluster: &Cluster<'_>,
    host: &Host,
    facts: &HostFacts,
    membership: &Membership,
) -> Result<Desired, TaskError> {
    let certificates = estimate_certificates(cluster, host, facts)?;
    let archive = make_up_archive(&cluster.inventory.version, facts);
    let desired = Desired::with_certificates(cluster.inventory, host, facts, membership, archive, certificates);
    Ok(keep_digest_if_unchanged(desired, facts))
}

/// Gives the desired files the digest of the host's active files, if their version, options and unit are the same.
///
/// A new digest means a restart. The digest also covers the exact bytes of the CA file, which an observation does not have.
fn keep_digest_if_unchanged(desired: Desired, facts: &HostFacts) -> Desired {
    let Some(active_name) = &facts.config.active else { return desired };
    let active_digest = digest_of(active_name);
    let environment = desired.environment.replace(&desired.digest, active_digest);
    let is_unchanged = facts.active_version().as_ref() == Some(&desired.archive.version)
        && facts.config.environment.as_ref() == Some(&environment)
        && facts.service.unit_text.as_ref() == Some(&desired.unit);
    if !is_unchanged {
        return desired;
    }
    Desired { environment, digest: active_digest.to_owned(), generation: active_name.clone(), ..desired }
}

/// Returns the certificates that a host has now. The list is empty if a real run would issue them. Fails if the host has none,
/// and cannot get any.
fn estimate_certificates(
    cluster: &Cluster<'_>,
    host: &Host,
    facts: &HostFacts,
) -> Result<Vec<CertificateFile>, TaskError> {
    if let Some(present_files) = CertificateFile::list_present(host, facts) {
        return Ok(present_files);
    }
    let is_managed_elsewhere = host.tls.files.is_some();
    if is_managed_elsewhere {
        return Err(hosts::fleet::explain_missing_certificates(host, facts));
    }
    // The PKI folder may have certificates for a known host, but a new host needs a signature.
    if is_fresh_host(&host.name) && cluster.local.lacks_ca_key {
        return Err(TaskError::refused(CertificateObstacle::NoCaKey));
    }
    Ok(Vec::new())
}

/// Makes up the release archive of an etcd version. If the host has that version, the archive gets the digest of the installed
/// build, so that the preview plans no needless restart.
fn make_up_archive(version: &Version, facts: &HostFacts) -> Archive {
    let mut release_name = version.to_string();
    if facts.active_version().as_ref() == Some(version)
        && let Some(active_release) = facts.generation().and_then(|active| active.release())
    {
        release_name = active_release.to_owned();
    }
    let digest = match facts.releases.get(&release_name) {
        Some(installed) => installed.archive_sha256.clone(),
        None => sha256(&release_name),
    };
    Archive {
        version: version.clone(),
        arch: Arch::from_uname(&facts.system.machine).unwrap_or(Arch::Amd64),
        path: PathBuf::new(),
        sha256: digest,
        size: 0,
        binaries: Vec::new(),
    }
}
