//! Reads a member's own certificates and keys, so that the controller can call with them.

use crate::fleet::scripts::{ReadAccessScript, ReadPeerCertificateScript};
use crate::fleet::{Controller, HostHandle, TaskError};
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
    let role = choose_certificate_role(host);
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

/// Chooses which of a member's two certificates, `peer` or `server`, a client should present.
fn choose_certificate_role(host: &Host) -> &'static str {
    // A member that another tool has set up might not use its peer certificate, and a separate peer CA is not for clients.
    if host.adopted.is_some() || host.tls.has_peer_ca() {
        return "server";
    }
    // A peer certificate always allows client authentication, since peers call each other.
    "peer"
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
/// `staged_generation` names an uploaded version of the configuration to read instead of the active one.
pub(crate) async fn load_peer_access(
    controller: &Controller,
    host: HostHandle<'_>,
    staged_generation: Option<&str>,
) -> Option<Access> {
    let facts = host.facts().await.ok()?;
    let pki = controller.pki().await.ok()?;
    let active_paths = locate_active_peer_key_pair(&facts)?;
    let paths = match staged_generation {
        Some(generation) => locate_staged_peer_key_pair(&host, generation),
        None => active_paths,
    };

    // The key crosses the network only if this machine does not have it.
    if let Some(local) = pki.member(&host.name)
        && !local.peer.is_key_on_host()
        && has_peer_certificate(&facts, staged_generation, &local.peer.certificate)
    {
        return Some(access_without_ca(&local.peer.certificate, local.peer.key.expose()));
    }
    let connection = host.connection().await.ok()?;
    download_peer_key_pair(&connection, &paths).await
}

/// Reads the certificate and key with which a member calls its peers, without the PKI folder. `None` if they are not available.
pub(crate) async fn download_active_peer_access(connection: &Connection, facts: &HostFacts) -> Option<Access> {
    download_peer_key_pair(connection, &locate_active_peer_key_pair(facts)?).await
}

/// Whether `certificate` is the peer certificate in a generation (one version of the member's configuration files) on the host.
/// Looks at `staged_generation` if one is given, and otherwise at the active generation.
fn has_peer_certificate(facts: &HostFacts, staged_generation: Option<&str>, certificate: &str) -> bool {
    let Some(name) = staged_generation.or(facts.config.active.as_deref()) else { return false };
    let Some(files) = facts.config.generations.get(name) else { return false };
    files.sha256("ssl/peer.pem") == Some(&sha256(certificate))
}

/// Returns the paths of the peer certificate and its key in `generation`, an uploaded version of the member's configuration.
fn locate_staged_peer_key_pair(host: &Host, generation: &str) -> KeyPairPaths {
    let folder = format!("{}/generations/{generation}/ssl", host.paths.config);
    KeyPairPaths { certificate: format!("{folder}/peer.pem"), key: format!("{folder}/peer-key.pem") }
}

/// Returns the paths of the certificate and key with which the member calls its peers. `None` if its etcd options name none.
fn locate_active_peer_key_pair(facts: &HostFacts) -> Option<KeyPairPaths> {
    let options = present_options(facts)?;
    let certificate = options.get("peer-client-cert-file").or(options.get("peer-cert-file"))?;
    let key = options.get("peer-client-key-file").or(options.get("peer-key-file"))?;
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
