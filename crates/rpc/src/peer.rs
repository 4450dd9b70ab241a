//! The hash of a member's keys from its peer port. etcd serves it for its own corruption checks since 3.4.4, and asks for no login.

use super::calls::HASH_LIMIT;
use super::connection::{Access, within};
use super::error::printable;
use super::handshake::connect_unverified;
use common::units::disk_time;
use etcd::api::{CallError, KeyHash, MemberUrl};
use etcd::identity::ClusterId;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

const CALL: &str = "GET /members/hashkv";
/// The maximum size of an answer in bytes.
const MAX_SIZE: u64 = 4096;

/// A request for the hash of all keys.
#[derive(Debug, Clone, Copy)]
pub struct HashRequest {
    /// A member of another cluster refuses the request.
    pub cluster: ClusterId,
    /// 0 is the newest revision.
    pub revision: i64,
    /// The size of the database in bytes, from which the time limit follows.
    pub size: u64,
}

/// Returns the hash, and the member's newest revision. `None` if this version of etcd does not serve the hash.
///
/// `access` has a peer's certificate. The member's own certificate is not verified, so `stream` must be a tunnel to the
/// member's host.
///
/// # Errors
/// The call failed. etcd 3.4 closes the connection instead of refusing a revision.
pub async fn ask_for_hash(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    url: &MemberUrl,
    access: Option<&Access>,
    request: HashRequest,
) -> Result<Option<(KeyHash, i64)>, CallError> {
    let answer = async {
        if url.has_tls() {
            exchange(connect_unverified(stream, url.host(), access).await?, request).await
        } else {
            exchange(stream, request).await
        }
    };
    parse_answer(&within(HASH_LIMIT + disk_time(request.size), CALL, answer).await?)
}

/// With HTTP/1.0, the answer lasts until the connection ends.
async fn exchange(mut stream: impl AsyncRead + AsyncWrite + Unpin, request: HashRequest) -> Result<String, CallError> {
    let ClusterId(cluster) = request.cluster;
    let body = format!(r#"{{"revision":{}}}"#, request.revision);
    let text =
        format!("{CALL} HTTP/1.0\r\nX-Etcd-Cluster-ID: {cluster:x}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    let broken = |error: std::io::Error| CallError::Broken { call: CALL, reason: error.to_string() };
    stream.write_all(text.as_bytes()).await.map_err(broken)?;
    stream.flush().await.map_err(broken)?;
    let mut answer = Vec::new();
    stream.take(MAX_SIZE).read_to_end(&mut answer).await.map_err(broken)?;
    Ok(String::from_utf8_lossy(&answer).into_owned())
}

fn parse_answer(answer: &str) -> Result<Option<(KeyHash, i64)>, CallError> {
    let Some((head, body)) = answer.split_once("\r\n\r\n") else {
        return Err(CallError::Broken { call: CALL, reason: "the member closed the connection".to_owned() });
    };
    let hash = match head.split(' ').nth(1) {
        Some("404") => return Ok(None),
        Some("200") => parse_hash(body),
        _ => None,
    };
    match hash {
        Some(hash) => Ok(Some(hash)),
        None => Err(CallError::Refused { call: CALL, message: printable(body.trim()) }),
    }
}

fn parse_hash(body: &str) -> Option<(KeyHash, i64)> {
    let json: Value = serde_json::from_str(body).ok()?;
    // etcd leaves out each number that is 0.
    let hash = json["hash"].as_u64().unwrap_or(0).try_into().ok()?;
    let compacted = json["compact_revision"].as_i64().unwrap_or(0);
    Some((KeyHash { hash, compacted }, json["header"]["revision"].as_i64()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_answer_with_a_revision_is_a_hash() {
        let hash = |hash, compacted, newest| Ok(Some((KeyHash { hash, compacted }, newest)));
        let refused = |message: &str| Err(CallError::Refused { call: CALL, message: message.to_owned() });
        for (status, body, expected) in [
            (
                "200 OK",
                r#"{"header":{"revision":3},"hash":1827592406,"compact_revision":-1}"#,
                hash(1_827_592_406, -1, 3),
            ),
            ("200 OK", r#"{"header":{"revision":9},"hash":7,"compact_revision":8,"hash_revision":8}"#, hash(7, 8, 9)),
            ("200 OK", r#"{"header":{"revision":1}}"#, hash(0, 0, 1)),
            ("200 OK", "{}", refused("{}")),
            ("404 Not Found", "404 page not found\n", Ok(None)),
            ("412 Precondition Failed", "cluster ID mismatch\n", refused("cluster ID mismatch")),
        ] {
            assert_eq!(parse_answer(&format!("HTTP/1.0 {status}\r\nDate: x\r\n\r\n{body}")), expected, "{body}");
        }
        assert!(matches!(parse_answer(""), Err(CallError::Broken { .. })));
    }
}
