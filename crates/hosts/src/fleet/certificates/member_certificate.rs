//! Reads a member's own certificates and keys, so that the controller can call with them.

use crate::fleet::scripts::{ReadAccessScript, ReadPeerCertificateScript};
use crate::fleet::{Connections, Controller, FactsCache, TaskError};
use crate::host::{Connection, Script};
use model::desired::served::present_options;
use model::desired::sha256;
use model::host::{HostFacts, HostLayout, LAYOUT1_MARK};
use model::inventory::Host;
use rpc::Access;
use zeroize::Zeroizing;

/// The last line of `access.sh` if it has left out the key.
const KEY_WITHHELD: &str = "key-withheld";

/// A member's CA, and one of its certificates that is valid for a client, as PEM.
pub(super) struct MemberTlsFiles {
    pub ca: String,
    pub certificate: String,
    /// `None` if the host has withheld the key, because sudo would log it.
    pub key: Option<Zeroizing<String>>,
}

/// Where a certificate and its key are on a host.
struct KeyPairPaths {
    certificate: String,
    key: String,
}

/// Reads from the host its member's CA, and a certificate and key with which a client can call the members.
pub(super) async fn read_member_tls_files(connection: &Connection, host: &Host) -> Result<MemberTlsFiles, TaskError> {
    // Prefer the peer certificate, which is always valid for a client. Take the server certificate if the peers have their own
    // CA, or the member is adopted (set up by another tool) and may not use its peer certificate.
    let role = if host.adopted.is_some() || host.tls.has_peer_ca() { "server" } else { "peer" };
    let script = ReadAccessScript {
        config: &host.paths.config,
        job: &HostLayout::of(host).backup_folder(),
        withheld: &KEY_WITHHELD,
        layout1_mark: &LAYOUT1_MARK,
        found_ca: &path_in_inventory(host, "ca.pem"),
        found_certificate: &path_in_inventory(host, &format!("{role}.pem")),
        found_key: &path_in_inventory(host, &format!("{role}-key.pem")),
    }
    .text();
    let output = Zeroizing::new(connection.run(Script::new("read the member's certificate", &script)).await?);
    parse_tls_files(&output).ok_or_else(|| TaskError::unobserved(host))
}

/// Returns the path that the inventory gives for one of the host's TLS files, such as `ca.pem`. Empty if it gives none.
fn path_in_inventory<'a>(host: &'a Host, file_name: &str) -> &'a str {
    let Some(files) = &host.tls.files else { return "" };
    files.by_name().into_iter().find(|(name, _)| *name == file_name).map_or("", |(_, path)| path)
}

/// Parses three lines of Base64: the CA, the certificate and the key. A marker follows if the host has withheld the key.
/// `None` if the output is malformed.
fn parse_tls_files(output: &[u8]) -> Option<MemberTlsFiles> {
    let mut lines = output.split(|byte| *byte == b'\n');
    let ca = decode_secret(lines.next()?)?;
    let certificate = decode_secret(lines.next()?)?;
    let key = decode_secret(lines.next()?)?;
    let is_key_withheld = output.trim_ascii_end().ends_with(KEY_WITHHELD.as_bytes());
    Some(MemberTlsFiles {
        ca: ca.to_string(),
        certificate: pki::only_certificates(&certificate),
        key: if is_key_withheld { None } else { Some(key) },
    })
}

fn decode_secret(base64: &[u8]) -> Option<Zeroizing<String>> {
    let bytes = data_encoding::BASE64.decode(base64).ok()?;
    String::from_utf8(bytes).ok().map(Zeroizing::new)
}

/// Loads the certificate and key with which the host's member calls its peers. `None` if they are not available.
///
/// A generation is one version of the member's configuration files. The active one counts, unless `staged_generation` names another.
pub(crate) async fn load_peer_access(
    controller: &Controller,
    connections: &Connections,
    facts_cache: &FactsCache,
    host: &Host,
    staged_generation: Option<&str>,
) -> Option<Access> {
    let facts = facts_cache.get_or_observe(host).await.ok()?;
    let pki = controller.pki().await.ok()?;
    let paths = locate_peer_key_pair(host, &facts, staged_generation)?;

    // The key crosses the network only if this machine does not have it.
    let generation_name = staged_generation.or(facts.config.active.as_deref());
    let generation = generation_name.and_then(|name| facts.config.generations.get(name));
    let digest_on_host = generation.and_then(|files| files.sha256("ssl/peer.pem"));
    if let Some(local) = pki.member(&host.name)
        && digest_on_host == Some(&sha256(&local.peer.certificate))
    {
        return Some(access_without_ca(&local.peer.certificate, local.peer.key.expose()));
    }
    let connection = connections.get(host).await.ok()?;
    download_peer_key_pair(&connection, &paths).await
}

/// Returns the paths of the certificate and key with which the member calls its peers: those in its etcd options, or those in
/// `staged_generation`, a configuration that is uploaded but not yet active. `None` if the member has no peer certificate now.
fn locate_peer_key_pair(host: &Host, facts: &HostFacts, staged_generation: Option<&str>) -> Option<KeyPairPaths> {
    let options = present_options(facts)?;
    let certificate = options.get("peer-client-cert-file").or(options.get("peer-cert-file"))?;
    let key = options.get("peer-client-key-file").or(options.get("peer-key-file"))?;
    if let Some(generation) = staged_generation {
        let folder = format!("{}/generations/{generation}/ssl", host.paths.config);
        return Some(KeyPairPaths { certificate: format!("{folder}/peer.pem"), key: format!("{folder}/peer-key.pem") });
    }
    Some(KeyPairPaths { certificate: certificate.clone(), key: key.clone() })
}

/// Reads a peer certificate and its key from a host. `None` if that fails.
async fn download_peer_key_pair(connection: &Connection, paths: &KeyPairPaths) -> Option<Access> {
    let text = ReadPeerCertificateScript { certificate: &paths.certificate, key: &paths.key }.text();
    let script = Script::new("read the peer certificate", &text).printing_secrets();
    let output = Zeroizing::new(connection.run(script).await.ok()?);
    let (certificate, key) = str::from_utf8(&output).ok()?.split_once('\0')?;
    Some(access_without_ca(certificate, key))
}

/// Makes credentials for a test handshake, which presents a certificate but needs no CA and no login.
fn access_without_ca(certificate: &str, key: &str) -> Access {
    Access {
        ca: String::new(),
        certificate: pki::only_certificates(certificate),
        key: Zeroizing::new(key.to_owned()),
        login: None,
    }
}
