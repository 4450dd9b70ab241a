//! Plain HTTP requests, which etcd answers on the port of its RPCs, and without a login.

use super::connection::{MemberClient, Opener, within};
use super::error::{printable, transport_error};
use etcd::api::CallError;
use http_body_util::{BodyExt as _, Limited};
use ssh::timing::round_trip;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tonic::body::Body;
use tonic::codegen::http::{Request, Uri};
use tower::ServiceExt as _;

/// The maximum size of an answer in bytes. The metrics take a few hundred kilobytes.
const MAX_SIZE: usize = 4 << 20;

impl MemberClient {
    /// The body of the answer, whatever its status. `call` is `GET PATH`.
    pub(super) async fn get_page(&self, call: &'static str) -> Result<Vec<u8>, CallError> {
        let path = call.trim_start_matches("GET ");
        let answer = async {
            if let Some(open) = &self.plain {
                return get_plain(open, path).await.map_err(|error| CallError::Tcp(error.to_string()));
            }
            let mut request = Request::new(Body::empty());
            *request.uri_mut() = Uri::from_static(path);
            let response = self.channel.clone().oneshot(request).await.map_err(|error| transport_error(&error))?;
            let body = Limited::new(response.into_body(), MAX_SIZE).collect().await;
            let body = body.map_err(|error| CallError::Refused { call, message: printable(&error.to_string()) })?;
            Ok(body.to_bytes().to_vec())
        };
        round_trip(&self.name, call).of(within(self.limit, call, answer)).await
    }
}

/// The body of the answer. With HTTP/1.0, it lasts until the connection ends.
async fn get_plain(open: &Opener, path: &str) -> Result<Vec<u8>, tower::BoxError> {
    let (mut stream, mut answer) = (open().await?, Vec::new());
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).await?;
    stream.flush().await?;
    stream.take(MAX_SIZE as u64).read_to_end(&mut answer).await?;
    Ok(String::from_utf8_lossy(&answer).split_once("\r\n\r\n").unwrap_or_default().1.into())
}
