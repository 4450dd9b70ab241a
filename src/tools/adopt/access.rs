//! Finds the certificates with which a member that others have set up can be called.

use super::member::Member;
use crate::fleet::{TaskError, first_that_answers};
use crate::host::{Connection, Script, with_parameters};
use crate::inventory::ClientCertificates;
use common::error::ExitStatus;
use etcd::client::{Access, Login, MemberClient, Report};
use std::time::Duration;
use time::OffsetDateTime;
use zeroize::Zeroizing;

/// The maximum number of client certificates beside the member's that are tried.
const MOST_CLIENTS: usize = 3;

/// How a member was called, and its answer.
pub struct Called {
    pub files: pki::Adopted,
    /// The path of the CA on the host.
    pub ca: Option<String>,
    pub report: Report,
}

/// The text of a file on a host; empty if there is none.
async fn read(connection: &Connection, path: &str) -> Result<Zeroizing<String>, TaskError> {
    let text = with_parameters(&[("FILE", &path)], "if [ -f \"$FILE\" ]; then head -c 1048576 \"$FILE\"; fi\n");
    let bytes = Zeroizing::new(connection.run(Script::read_only("read a certificate or key", &text)).await?);
    Ok(String::from_utf8_lossy(&bytes).into_owned().into())
}

/// The paths at which the key of a certificate usually is.
pub fn key_paths(certificate: &str) -> [String; 2] {
    let stem = certificate.rsplit_once('.').map_or(certificate, |(stem, _)| stem);
    [format!("{stem}-key.pem"), format!("{stem}.key")]
}

/// The paths of certificates with their keys: those for clients first, then the member's own.
fn pairs(member: &Member) -> Vec<(String, String)> {
    let (beside, files) = (&member.process.beside, &member.process.files);
    let is_client = |path: &&String| {
        let name = path.rsplit('/').next().unwrap_or_default();
        ["admin", "root", "client"].iter().any(|word| name.contains(word))
            && !name.contains("ca.")
            && !name.ends_with(".key")
    };
    let pair = |path: &String| Some((path.clone(), key_paths(path).into_iter().find(|key| beside.contains(key))?));
    let own = |side: &str| {
        Some((
            files.get(&format!("{side}cert-file"))?.path.clone(),
            files.get(&format!("{side}key-file"))?.path.clone(),
        ))
    };
    let is_certificate = |path: &&String| path.ends_with(".pem") || path.ends_with(".crt");
    let clients = beside.iter().filter(is_client).filter(is_certificate).filter_map(pair);
    clients.take(MOST_CLIENTS).chain(own("peer-")).chain(own("")).collect()
}

/// The paths of the files that may have the CA of the member's certificate.
fn authorities(member: &Member) -> Vec<String> {
    let named =
        ["trusted-ca-file", "peer-trusted-ca-file"].into_iter().filter_map(|option| member.process.files.get(option));
    let beside = member.process.beside.iter().filter(|path| path.ends_with("ca.pem") || path.ends_with("ca.crt"));
    let mut paths: Vec<String> = Vec::new();
    for path in named.map(|file| &file.path).chain(beside) {
        if !paths.contains(path) {
            paths.push(path.clone());
        }
    }
    paths
}

/// Calls a member with each CA and each certificate on its host, until it serves a read. If it serves none, any answer counts.
///
/// # Errors
/// It does not answer.
pub async fn call(
    connection: &Connection,
    member: &Member,
    login: Option<&Login>,
    limit: Duration,
) -> Result<Called, TaskError> {
    let (secure, plain): (Vec<_>, Vec<_>) = member.ways().into_iter().partition(|way| way.server_name.is_some());
    let tls = member.tls(None);
    let mut pairs = pairs(member);
    if tls.client_certificates == ClientCertificates::Ignore {
        pairs.insert(0, Default::default());
    }
    let authorities = authorities(member);
    let mut attempts = Vec::new();
    for ca in authorities.iter().filter(|_| !secure.is_empty()) {
        attempts.extend(pairs.iter().map(|pair| (&secure, Some(ca), Some(pair))));
    }
    // A CA that has expired leaves only the port without TLS. Its files are still those of the cluster.
    let own =
        (authorities.first().filter(|_| tls.has_certificates()), pairs.first().filter(|_| tls.has_certificates()));
    attempts.extend((!plain.is_empty()).then_some((&plain, own.0, own.1)));
    let (mut denied, mut failure) = (None, None);
    for (ways, ca, pair) in attempts {
        let mut files = pki::Adopted::default();
        if let Some(ca) = ca {
            files.ca = pki::only_certificates(&read(connection, ca).await?);
        }
        if let Some((certificate, key)) = pair.filter(|(certificate, _)| !certificate.is_empty()) {
            (files.certificate, files.key) =
                (pki::only_certificates(&read(connection, certificate).await?), read(connection, key).await?);
        }
        let access = Access {
            ca: files.ca.clone(),
            certificate: files.certificate.clone(),
            key: files.key.clone(),
            login: login.cloned(),
        };
        let client = first_that_answers(ways, |way| MemberClient::through(connection.session(), way, &access, limit));
        match async { client.await?.report().await }.await {
            Ok(report) if report.wrong_password => {
                return Err(needs_password(&"authentication failed: wrong user or password"));
            }
            Ok(report) => {
                let is_denied = report.denied;
                let called = Called { files, ca: ca.cloned(), report };
                if !is_denied {
                    return Ok(called);
                }
                denied.get_or_insert(called);
            }
            Err(error) if error.is_denied() => failure = Some(error),
            Err(error) => _ = failure.get_or_insert(error),
        }
    }
    denied.ok_or_else(|| match failure {
        Some(error) if error.is_denied() => needs_password(&error),
        failure => {
            let cause = failure.map_or("no CA was found beside its certificate".to_owned(), |error| error.to_string());
            let hint = "etcd-ha verifies the member's certificate. It has to be valid, of X.509 v3, no CA itself, for the advertised \
                        address, and have a key of RSA 2048 or more, P-256, P-384 or Ed25519; `auto-tls` makes no such one";
            TaskError::problem(ExitStatus::Failed, format!("the member `{}` cannot be called: {cause}", member.name()), hint)
        }
    })
}

pub fn needs_password(error: &impl std::fmt::Display) -> TaskError {
    let hint = "give the password of a user with the role root: `--etcd-password-file FILE` or `--etcd-password-command CMD`, and \
                `--etcd-user NAME`";
    TaskError::problem(ExitStatus::Usage, format!("etcd's authentication is enabled: {error}"), hint)
}

/// The first of these files on a host that has the key of the CA.
///
/// # Errors
/// The host cannot be reached.
pub async fn ca_key(
    connection: &Connection,
    paths: &[String],
    ca: &str,
) -> Result<Option<Zeroizing<String>>, TaskError> {
    for path in paths {
        let key = read(connection, path).await?;
        if pki::is_key_of(&key, ca, OffsetDateTime::now_utc()) {
            return Ok(Some(key));
        }
    }
    Ok(None)
}
