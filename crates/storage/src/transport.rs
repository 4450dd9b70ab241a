//! Sends the requests of `object_store` with `ureq`, which the downloads of releases use, too.
//!
//! Each failure becomes a [`StorageError`] here. Those of `object_store` quote the answer, which may contain credentials.

use crate::error::StorageError;
use crate::own_ca;
use crate::settings::is_region;
use bytes::Bytes;
use common::no_proxy;
use data_encoding::{BASE64, HEXLOWER};
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use md5::{Digest as _, Md5};
use object_store::ClientOptions;
use object_store::aws::{AwsAuthorizer, AwsCredentialProvider};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpResponseBody, HttpService,
};
use std::error::Error;
use std::io::{self, ErrorKind, Read as _};
use std::path::Path;
use std::time::Duration;
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::spawn_blocking;
use ureq::http::request::Parts;
use ureq::http::{HeaderName, HeaderValue, Method, Request, Response};
use ureq::tls::{RootCerts, TlsConfig};
use ureq::{Agent, Body, BodyReader, Proxy, Timeout};

/// The time limit for connecting, and for each read and write.
const LIMIT: Option<Duration> = Some(Duration::from_secs(30));
/// The same for connecting to the metadata service, which is on this machine or nowhere.
const METADATA_LIMIT: Option<Duration> = Some(Duration::from_secs(2));
/// How many requests may run at the same time.
pub(crate) const AT_ONCE: usize = 16;
/// How many bytes of a download are read at a time.
const CHUNK: u64 = 256 << 10;

#[derive(Debug, Clone)]
pub(crate) struct Transport {
    agent: Agent,
    /// The region for which the requests are signed.
    pub region: String,
    /// Gets each failure after which a request is repeated, as a rule.
    retries: UnboundedSender<String>,
    /// What the requests are signed with. `None` for those that fetch credentials.
    pub credentials: Option<AwsCredentialProvider>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Download,
    Listing,
    Change,
}

impl Transport {
    pub fn new(ca: Option<&Path>, region: String, retries: UnboundedSender<String>) -> Result<Self, StorageError> {
        let tls = TlsConfig::builder()
            .root_certs(RootCerts::PlatformVerifier)
            .unversioned_rustls_crypto_provider(common::tls::crypto_provider())
            .build();
        let config = Agent::config_builder()
            .http_status_as_error(false)
            .max_redirects(0)
            .max_idle_connections(AT_ONCE)
            .max_idle_connections_per_host(AT_ONCE)
            .tls_config(tls)
            .timeout_resolve(LIMIT)
            .timeout_connect(LIMIT)
            .timeout_per_read(LIMIT)
            .timeout_per_write(LIMIT);
        let agent = match ca {
            Some(ca) => own_ca::agent(config.build(), ca)?,
            None => config.build().into(),
        };
        Ok(Self { agent, region, retries, credentials: None })
    }

    /// Adds `Content-MD5`, the one checksum that nearly all servers verify, and that an object lock requires. AWS accepts it only
    /// as a signed header, so the request is signed again.
    async fn with_checksum(&self, head: Parts, body: &Bytes) -> Result<Parts, StorageError> {
        let has_body = [Method::PUT, Method::POST].contains(&head.method);
        let Some(credentials) = self.credentials.as_ref().filter(|_| has_body) else { return Ok(head) };
        let digest = head.headers.get("x-amz-content-sha256").and_then(|hex| HEXLOWER.decode(hex.as_bytes()).ok());
        let mut request = HttpRequest::from_parts(head, body.clone().into());
        let md5 = HeaderValue::try_from(BASE64.encode(&Md5::digest(body)));
        request.headers_mut().extend(md5.ok().map(|md5| (HeaderName::from_static("content-md5"), md5)));
        let credential = credentials.get_credential().await.map_err(cause)?;
        AwsAuthorizer::new(&credential, "s3", &self.region)
            .try_authorize(&mut request, digest.as_deref())
            .map_err(cause)?;
        Ok(request.into_parts().0)
    }

    fn send(&self, request: Request<Bytes>) -> Result<HttpResponse, StorageError> {
        let is_metadata = request.headers().keys().any(|name| name.as_str().starts_with("x-aws-ec2-metadata-"));
        let is_direct =
            is_metadata || no_proxy::covers(&no_proxy::from_env(), request.uri().host().unwrap_or_default());
        let proxies = if is_direct {
            Vec::new()
        } else {
            let scheme = request.uri().scheme_str().unwrap_or_default();
            common::proxy::from_env(scheme).map_err(|error| StorageError::Settings(error.to_string()))?
        };
        let kind = match (request.method() == Method::GET, request.uri().query()) {
            (true, None) => Kind::Download,
            (true, Some(_)) => Kind::Listing,
            (false, _) => Kind::Change,
        };
        let has_body = [Method::PUT, Method::POST].contains(request.method());
        let (head, body) = request.into_parts();
        let configured = self.agent.configure_request(Request::from_parts(head, ()));
        let configured = configured.proxy(proxies.iter().find_map(|url| Proxy::new(url).ok()));
        let request = configured.timeout_connect(if is_metadata { METADATA_LIMIT } else { LIMIT }).build();
        let sent = if has_body { self.agent.run(request.map(|()| &body[..])) } else { self.agent.run(request) };
        let answer = sent.map_err(network).and_then(|response| self.receive(response, kind));
        answer.map_err(|error| if is_metadata { StorageError::NoRole(error.to_string()) } else { error })
    }

    fn receive(&self, response: Response<Body>, kind: Kind) -> Result<HttpResponse, StorageError> {
        let (mut head, mut body) = response.into_parts();
        if head.status.is_success() && kind == Kind::Download {
            // `object_store` requires a length, which a proxy may drop. The callers know the size.
            head.headers.entry("content-length").or_insert(HeaderValue::from(i64::MAX));
            return Ok(Response::from_parts(head, streamed(body.into_reader())));
        }
        let body = body.read_to_vec().map_err(network)?;
        let text = String::from_utf8_lossy(&body);
        let status = match (head.status.as_u16(), element(&text, "Code")) {
            (200..300, None) if kind == Kind::Listing && !is_listing(&text) => return Err(StorageError::NotS3),
            (200..300, None) => return Ok(Response::from_parts(head, body.into())),
            // The end of an upload can fail after the server has sent status 200.
            (200..300, Some(_)) => 500,
            (status, _) => status,
        };
        let named = head.headers.get("x-amz-bucket-region").and_then(|region| region.to_str().ok());
        Err(match named.or(element(&text, "Region")).filter(|region| is_region(region) && *region != self.region) {
            Some(region) if (300..=400).contains(&status) => StorageError::WrongRegion(region.to_owned()),
            _ => {
                let code = element(&text, "Code").unwrap_or_default();
                StorageError::Status {
                    status,
                    code: code.chars().take_while(char::is_ascii_alphanumeric).take(60).collect(),
                }
            }
        })
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (head, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        let head =
            self.with_checksum(head, &body).await.map_err(|error| HttpError::new(HttpErrorKind::Unknown, error))?;
        let (request, own) = (Request::from_parts(head, body), self.clone());
        let sent = spawn_blocking(move || own.send(request)).await;
        sent.unwrap_or_else(|error| Err(io::Error::other(error).into())).map_err(|error| {
            if !error.is_worth_repeating() {
                return HttpError::new(HttpErrorKind::Unknown, error);
            }
            let _ = self.retries.send(error.to_string());
            HttpError::new(HttpErrorKind::Request, error)
        })
    }
}

fn streamed(reader: BodyReader<'static>) -> HttpResponseBody {
    let next = |mut reader: BodyReader<'static>| async move {
        let read = spawn_blocking(move || {
            let mut bytes = Vec::new();
            let length = reader.by_ref().take(CHUNK).read_to_end(&mut bytes)?;
            Ok((length > 0).then(|| (Frame::data(Bytes::from(bytes)), reader)))
        });
        let read = read.await.unwrap_or_else(|error| Err(io::Error::other(error)));
        read.map_err(|error| HttpError::new(HttpErrorKind::Interrupted, network(error.into())))
    };
    HttpResponseBody::new(StreamBody::new(futures::stream::try_unfold(reader, next)))
}

/// Whether an answer is a page of a listing that says how to go on. `object_store` takes any XML for an empty bucket.
fn is_listing(xml: &str) -> bool {
    let is_cut =
        element(xml, "IsTruncated") == Some("true") && element(xml, "NextContinuationToken").is_none_or(str::is_empty);
    (xml.contains("<ListBucket") || xml.contains("<ListObjects") || xml.contains("<Contents>")) && !is_cut
}

/// The text of the first element with this name.
fn element<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    xml.split_once(&format!("<{name}>"))?.1.split('<').next()
}

fn network(error: ureq::Error) -> StorageError {
    let (why, temporary) = match error {
        // rustls reports a bad certificate as invalid data.
        ureq::Error::Io(error) => (error.to_string(), error.kind() != ErrorKind::InvalidData),
        ureq::Error::Timeout(Timeout::Resolve | Timeout::Connect) => return StorageError::Timeout,
        ureq::Error::Timeout(_) | ureq::Error::ConnectionFailed => (error.to_string(), true),
        ureq::Error::BadUri(_) => ("the URL is invalid".to_owned(), false),
        error => (error.to_string(), false),
    };
    StorageError::Network { why, temporary }
}

/// The failure of the transport behind an error. Any other one means that the answer could not be understood.
pub(crate) fn cause(error: object_store::Error) -> StorageError {
    let mut causes = std::iter::successors(Some(&error as &dyn Error), |error| (*error).source());
    match causes.find_map(|cause| cause.downcast_ref()) {
        Some(StorageError::Network { why, temporary }) => {
            StorageError::Network { why: why.clone(), temporary: *temporary }
        }
        Some(StorageError::Status { status, code }) => StorageError::Status { status: *status, code: code.clone() },
        Some(StorageError::WrongRegion(region)) => StorageError::WrongRegion(region.clone()),
        Some(StorageError::NoRole(why)) => StorageError::NoRole(why.clone()),
        Some(StorageError::Settings(why)) => StorageError::Settings(why.clone()),
        Some(StorageError::Timeout) => StorageError::Timeout,
        _ => StorageError::NotS3,
    }
}
