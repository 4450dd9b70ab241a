//! The cluster version, which no RPC returns.

use super::connection::{MemberClient, Opener, within};
use super::error::{CallError, printable, transport_error};
use common::timing::round_trip;
use http_body_util::{BodyExt as _, Limited};
use semver::Version;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tonic::body::Body;
use tonic::codegen::http::{Request, Uri};
use tower::ServiceExt as _;

const CALL: &str = "GET /version";
/// The maximum size of an answer in bytes. etcd sends a few dozen.
const MAX_SIZE: usize = 4096;

impl MemberClient {
    /// The version whose features all members have: the lowest minor version among them, such as `3.4.0`.
    /// etcd raises it within seconds after the last member was upgraded, and then refuses to start older versions.
    ///
    /// # Errors
    /// The call failed, or the answer is not etcd's.
    pub async fn cluster_version(&self) -> Result<String, CallError> {
        let answer = within(self.limit, CALL, async { cluster_version(&self.get_version().await?) });
        round_trip(&self.name, CALL).of(answer).await
    }

    /// etcd answers plain HTTP requests on the port of its RPCs.
    async fn get_version(&self) -> Result<Vec<u8>, CallError> {
        if let Some(open) = &self.plain {
            return get_plain(open).await.map_err(|error| CallError::Tcp(error.to_string()));
        }
        let mut request = Request::new(Body::empty());
        *request.uri_mut() = Uri::from_static("/version");
        let response = self.channel.clone().oneshot(request).await.map_err(|error| transport_error(&error))?;
        if !response.status().is_success() {
            return Err(refused(format!("HTTP status {}", response.status())));
        }
        let body = Limited::new(response.into_body(), MAX_SIZE).collect().await;
        Ok(body.map_err(|error| refused(printable(&error.to_string())))?.to_bytes().to_vec())
    }
}

/// The body of the answer. With HTTP/1.0, it lasts until the connection ends.
async fn get_plain(open: &Opener) -> Result<Vec<u8>, tower::BoxError> {
    let (mut stream, mut answer) = (open().await?, Vec::new());
    stream.write_all(b"GET /version HTTP/1.0\r\n\r\n").await?;
    stream.flush().await?;
    stream.take(MAX_SIZE as u64).read_to_end(&mut answer).await?;
    Ok(String::from_utf8_lossy(&answer).split_once("\r\n\r\n").unwrap_or_default().1.into())
}

fn refused(message: String) -> CallError {
    CallError::Refused { call: CALL, message }
}

/// The version in etcd's answer: `{"etcdserver":"3.5.16","etcdcluster":"3.5.0"}`.
fn cluster_version(answer: &[u8]) -> Result<String, CallError> {
    let answer: serde_json::Value = serde_json::from_slice(answer).unwrap_or_default();
    let version = answer["etcdcluster"].as_str().filter(|version| Version::parse(version).is_ok());
    version.map(str::to_owned).ok_or_else(|| refused("the answer names no cluster version".to_owned()))
}

#[cfg(test)]
mod tests {
    use super::cluster_version;

    #[test]
    fn cluster_version_is_parsed() {
        let none = "`GET /version`: the answer names no cluster version";
        for (answer, expected) in [
            (r#"{"etcdserver":"3.5.16","etcdcluster":"3.4.0"}"#, "3.4.0"),
            // Without a leader.
            (r#"{"etcdserver":"3.5.16","etcdcluster":"not_decided"}"#, none),
            (r#"{"etcdserver":"3.5.16"}"#, none),
            ("404 page not found", none),
            ("", none),
        ] {
            let version = cluster_version(answer.as_bytes()).unwrap_or_else(|error| error.to_string());
            assert_eq!(version, expected, "{answer}");
        }
    }
}
