//! Finds the certificates with which a member that others have set up can be called.

use super::member::Member;
use crate::scripts::ReadFileScript;
use common::error::ExitStatus;
use diagnosis::refusal::AdoptionObstacle;
use etcd::api::{CallError, Login, Report};
use hosts::fleet::{TaskError, first_that_answers};
use hosts::host::{Connection, Script};
use model::inventory::ClientCertificates;
use rpc::{Access, MemberClient};
use std::time::Duration;
use time::OffsetDateTime;
use zeroize::Zeroizing;

/// The maximum number of client certificates beside the member's that are tried.
const MOST_CLIENTS: usize = 3;

/// The files with which members are called.
#[derive(Clone, Default)]
pub struct Credentials {
    pub files: pki::Adopted,
    /// The path of the CA on the host.
    pub ca: Option<String>,
}

/// How a member was called, and its answer.
pub struct Answer {
    pub member: String,
    pub credentials: Credentials,
    pub report: Report,
}

/// The text of a file on a host; empty if there is none.
async fn read(connection: &Connection, path: &str) -> Result<Zeroizing<String>, TaskError> {
    let text = ReadFileScript { file: &path }.text();
    let bytes =
        Zeroizing::new(connection.run(Script::read_only("read a certificate or key", &text).printing_secrets()).await?);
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
/// `None` if it does not answer, tells nothing without a login, or has certificates that have expired.
///
/// # Errors
/// It refuses the given password, or has a certificate that no call can verify.
pub async fn call(
    connection: &Connection,
    member: &Member,
    login: Option<&Login>,
    limit: Duration,
) -> Result<Option<Answer>, TaskError> {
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
        let files = files(connection, ca, pair).await?;
        let access = Access {
            ca: files.ca.clone(),
            certificate: files.certificate.clone(),
            key: files.key.clone(),
            login: login.cloned(),
        };
        let client = first_that_answers(ways, |way| MemberClient::through(connection.session(), way, &access, limit));
        match async { client.await?.report().await }.await {
            Ok(report) if report.wrong_password => {
                return Err(refuse_given_login(&"authentication failed: wrong user or password"));
            }
            Ok(report) => {
                let is_denied = report.denied;
                let answer = Answer {
                    member: member.name().to_owned(),
                    credentials: Credentials { files, ca: ca.cloned() },
                    report,
                };
                if !is_denied {
                    return Ok(Some(answer));
                }
                denied.get_or_insert(answer);
            }
            // Other files would fare no better.
            Err(CallError::Timeout { .. }) => return Ok(denied),
            Err(error) if error.is_denied() => failure = Some(error),
            Err(error) => _ = failure.get_or_insert(error),
        }
    }
    let now = OffsetDateTime::now_utc();
    let has_expired =
        member.process.files.values().any(|file| pki::not_after(&file.certificates).is_some_and(|end| end < now));
    let lacks_file =
        member.process.files.iter().any(|(option, file)| !option.ends_with("key-file") && file.certificates.is_empty());
    Err(match failure {
        _ if denied.is_some() => return Ok(denied),
        Some(error) if error.is_denied() => return Ok(None),
        Some(CallError::Tcp(_)) => return Ok(None),
        _ if has_expired || lacks_file => return Ok(None),
        failure => {
            let cause = failure.map_or("no CA was found beside its certificate".to_owned(), |error| error.to_string());
            let hint = "etcd-ha verifies the member's certificate. It has to be valid, of X.509 v3, no CA itself, for the advertised \
                        address, and have a key of RSA 2048 or more, P-256, P-384 or Ed25519; `auto-tls` makes no such one";
            TaskError::problem(
                ExitStatus::Failed,
                format!("the member `{}` cannot be called: {cause}", member.name()),
                hint,
            )
        }
    })
}

async fn files(
    connection: &Connection,
    ca: Option<&String>,
    pair: Option<&(String, String)>,
) -> Result<pki::Adopted, TaskError> {
    let mut files = pki::Adopted::default();
    if let Some(ca) = ca {
        files.ca = pki::only_certificates(&read(connection, ca).await?);
    }
    if let Some((certificate, key)) = pair.filter(|(certificate, _)| !certificate.is_empty()) {
        (files.certificate, files.key) =
            (pki::only_certificates(&read(connection, certificate).await?), read(connection, key).await?);
    }
    Ok(files)
}

/// The files on a host that a member should accept, if it cannot be asked: its CA, and a client certificate of that, if possible
/// a valid one. `None` if the host lacks them.
///
/// # Errors
/// The host cannot be reached.
pub async fn untried(connection: &Connection, member: &Member) -> Result<Option<Credentials>, TaskError> {
    if !member.tls(None).has_certificates() {
        return Ok(Some(Credentials::default()));
    }
    let (authorities, mut expired) = (authorities(member), None);
    for (ca, pair) in authorities.iter().flat_map(|ca| pairs(member).into_iter().map(move |pair| (ca, pair))) {
        let files = files(connection, Some(ca), Some(&pair)).await?;
        let is_for_clients = pki::Profile::of(&files.certificate).is_some_and(|profile| profile.client_auth);
        let own = member.process.files.get("cert-file");
        let is_its_ca = own.is_none_or(|own| pki::is_issued_by(&own.certificates, &files.ca));
        if is_for_clients && is_its_ca && !files.key.is_empty() && pki::is_issued_by(&files.certificate, &files.ca) {
            let is_valid = pki::not_after(&files.certificate).is_some_and(|end| end > OffsetDateTime::now_utc());
            let credentials = Credentials { files, ca: Some(ca.clone()) };
            if is_valid {
                return Ok(Some(credentials));
            }
            expired.get_or_insert(credentials);
        }
    }
    let ca = authorities.first();
    let only_ca = Credentials { files: files(connection, ca, None).await?, ca: ca.cloned() };
    Ok(expired.or(Some(only_ca).filter(|own| !own.files.ca.is_empty())))
}

/// Builds the error for a user and password that etcd does not accept as root. They must not end up in the inventory.
pub fn refuse_given_login(error: &impl std::fmt::Display) -> TaskError {
    let hint = "give the password of a user with the role root: `--etcd-password-file FILE` or `--etcd-password-command CMD`, and \
                `--etcd-user NAME`. If that password is lost, leave these flags out";
    TaskError::problem(ExitStatus::Usage, format!("etcd's authentication is enabled: {error}"), hint)
}

/// The key of the CA, from the first of these files on any of the hosts that has it.
///
/// # Errors
/// None has it, or a host cannot be reached.
pub async fn ca_key<'a>(
    hosts: impl Iterator<Item = &'a Connection>,
    paths: &[String],
    ca: &str,
) -> Result<Zeroizing<String>, TaskError> {
    for (connection, path) in hosts.flat_map(|connection| paths.iter().map(move |path| (connection, path))) {
        let key = read(connection, path).await?;
        if pki::is_key_of(&key, ca, OffsetDateTime::now_utc()) {
            return Ok(key);
        }
    }
    let end = ca.split_inclusive("-----END CERTIFICATE-----").filter_map(pki::not_after).max();
    if let Some(end) = end.filter(|end| *end < OffsetDateTime::now_utc()) {
        return Err(TaskError::refused(AdoptionObstacle::ExpiredCaKey { end }));
    }
    Err(TaskError::refused(AdoptionObstacle::NoCaKey { paths: paths.to_vec() }))
}
