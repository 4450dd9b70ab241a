//! Renews the certificates of adopted members in their files. etcd reads those at each handshake, so no member has to restart.

use crate::fleet::events::warn_about_host;
use crate::fleet::scripts::{ReadCaKeyScript, ReplaceCertificateScript};
use crate::fleet::{FactsCache, Fleet, HostHandle, TaskError};
use crate::host::Script;
use diagnosis::refusal::CertificateObstacle;
use model::cluster::adopted::leaves;
use model::host::HostFacts;
use model::inventory::Host;
use pki::{Passphrase, Signers};
use report::Reporter;
use std::sync::Arc;
use time::OffsetDateTime;
use zeroize::Zeroizing;

/// A CA file and its private key, as PEM, in the form that [`Signers::new`] takes.
type CaWithKey = (String, Zeroizing<String>);

/// The content of a CA file on a host, and the path of its private key there.
struct CaOnHost<'a> {
    pem: &'a str,
    key_path: &'a str,
}

/// The new content for a certificate file on a host.
struct RenewedCertificate<'a> {
    host: &'a Host,
    path: &'a str,
    pem: String,
}

/// Renews the certificates of the members that another tool has set up. Signs all of them before it overwrites any file.
/// Also renews this machine's admin certificate, if that came from a host.
///
/// # Errors
/// An expired certificate has no CA key, and nothing was written; or a host failed.
pub async fn renew_adopted_certificates(fleet: &Fleet) -> Result<(), TaskError> {
    let ca_keys = Arc::new(collect_ca_keys(&fleet.facts_cache, fleet.started).await?);
    let settings = fleet.inventory.pki.clone();
    let load_signers =
        move |passphrase: Option<&Passphrase>| Signers::new(&settings, &ca_keys, passphrase, OffsetDateTime::now_utc());
    let signers = fleet.controller.with_passphrase(load_signers).await?;

    let hosts = fleet.facts_cache.observed_hosts().await;
    let renewed_certificates = sign_certificates_again(&fleet.reporter, &signers, &hosts, fleet.started)?;
    for certificate in renewed_certificates {
        replace_certificate_file(fleet, certificate).await?;
    }
    // The warning is about the whole cluster, so it is shown for one host only.
    if let Some((first_host, _)) = hosts.first() {
        let message = "only the members' certificates are renewed; those of clients may expire at the same time";
        fleet.warn(&first_host.name, message.to_owned());
    }
    Ok(signers.renew_admin()?)
}

/// Overwrites a certificate file on its host, and drops the cached facts about that host, which are then outdated.
async fn replace_certificate_file(fleet: &Fleet, certificate: RenewedCertificate<'_>) -> Result<(), TaskError> {
    let RenewedCertificate { host, path, pem } = certificate;
    let script = ReplaceCertificateScript { file: &path, certificate: &pem, config: &host.paths.config }.text();
    let connection = fleet.connection(host).await?;
    fleet.count_write();
    connection.run(Script::new("renew a certificate", &script)).await?;
    fleet.forget(host).await;
    Ok(())
}

/// Returns the CA files on the observed hosts that have a private key beside them, each with its key. The keys stay in memory.
async fn collect_ca_keys(facts_cache: &FactsCache, now: OffsetDateTime) -> Result<Vec<CaWithKey>, TaskError> {
    let mut ca_keys: Vec<CaWithKey> = Vec::new();
    for (host, facts) in facts_cache.observed_hosts().await {
        for CaOnHost { pem: ca, key_path } in find_cas_with_key_file(host, &facts) {
            // Hosts often share a CA, whose key is then downloaded only once.
            if !has_working_key(&ca_keys, ca, now) {
                let key = download_ca_key(facts_cache.at(host), key_path).await?;
                ca_keys.push((ca.to_owned(), key));
            }
        }
    }
    Ok(ca_keys)
}

/// Whether `ca_keys` has the CA file `ca` with a key that can issue certificates for it.
fn has_working_key(ca_keys: &[CaWithKey], ca: &str, now: OffsetDateTime) -> bool {
    ca_keys.iter().any(|(known_ca, key)| known_ca == ca && pki::is_key_of(key, ca, now))
}

/// Returns the CAs among the host's TLS files that have a private key file beside them.
fn find_cas_with_key_file<'a>(host: &Host, facts: &'a HostFacts) -> Vec<CaOnHost<'a>> {
    let Some(tls_files) = &host.tls.files else { return Vec::new() };
    let key_paths_by_ca_path = &facts.tls.ca_keys;
    let contents_by_file_name = &facts.tls.sources;
    let mut cas = Vec::new();
    for (file_name, path) in tls_files.by_name() {
        if let Some(key_path) = key_paths_by_ca_path.get(path)
            && let Some(contents) = contents_by_file_name.get(file_name)
        {
            cas.push(CaOnHost { pem: &contents.certificates, key_path });
        }
    }
    cas
}

/// Reads the private key of a CA from a file on the host.
async fn download_ca_key(host: HostHandle<'_>, path: &str) -> Result<Zeroizing<String>, TaskError> {
    let text = ReadCaKeyScript { file: &path }.text();
    let connection = host.connection().await?;
    let output = Zeroizing::new(connection.run(Script::read_only("read the CA key", &text).printing_secrets()).await?);
    Ok(Zeroizing::new(String::from_utf8_lossy(&output).into_owned()))
}

/// Renews the hosts' leaf certificates in memory. Each needs the key of its CA in `signers`.
/// Without that key, a valid certificate is skipped with a warning, since the peers may have a CA of their own.
///
/// # Errors
/// `signers` lack the CA key for a certificate that has expired.
fn sign_certificates_again<'a>(
    reporter: &Reporter,
    signers: &Signers,
    hosts: &'a [(&Host, Arc<HostFacts>)],
    now: OffsetDateTime,
) -> Result<Vec<RenewedCertificate<'a>>, TaskError> {
    let mut renewed_certificates = Vec::new();
    for (host, facts) in hosts {
        for (path, old_pem) in leaves(host, facts) {
            if let Some(pem) = signers.renewed(old_pem) {
                renewed_certificates.push(RenewedCertificate { host, path, pem });
                continue;
            }
            let is_still_valid = pki::not_after(old_pem).is_some_and(|expiry| expiry > now);
            if !is_still_valid {
                let obstacle = CertificateObstacle::NoIssuerKey { path: path.to_owned(), host: host.name.clone() };
                return Err(TaskError::refused(obstacle));
            }
            warn_about_host(reporter, &host.name, format!("`{path}` is not renewed: no key of its CA was found"));
        }
    }
    Ok(renewed_certificates)
}
