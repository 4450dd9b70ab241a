//! HTTP requests. Only this module uses ureq.

use crate::ReleaseError;
use crate::error::Fault;
use crate::job::Job;
use common::no_proxy;
use common::proxy::UnusableProxy;
use common::url_login::require_clear_login;
use std::collections::BTreeMap;
use std::error::Error;
use std::io::{ErrorKind, Read as _};
use std::time::Duration;
use ureq::http::Uri;
use ureq::tls::{RootCerts, TlsConfig};
use ureq::{Agent, Proxy, Timeout};
use url::Url;

/// The most redirects that one request follows.
const MAX_REDIRECTS: usize = 10;

/// Network settings.
#[derive(Debug, Clone)]
pub struct Network {
    /// The proxy, with the hosts that are reached without it.
    pub proxy: Option<Proxy>,
    /// More such hosts, as in `NO_PROXY`.
    pub no_proxy: String,
    /// The proxy for https, if that has another one.
    pub https_proxy: Option<Proxy>,
    /// The schemes whose proxy was refused, with the reason. A request that needs such a proxy fails.
    pub unusable_proxies: BTreeMap<&'static str, UnusableProxy>,
    /// The time limit for resolving a name, and again for connecting, with the TLS handshake.
    pub connect_timeout: Duration,
    /// The time limit for each read and write. The whole download has none, since links may be slow.
    pub io_timeout: Duration,
    /// The delay before each retry after a temporary failure.
    pub retry_delays: Vec<Duration>,
}

impl Default for Network {
    fn default() -> Self {
        Self {
            proxy: None,
            https_proxy: None,
            unusable_proxies: BTreeMap::new(),
            no_proxy: String::new(),
            connect_timeout: Duration::from_secs(15),
            io_timeout: Duration::from_secs(30),
            retry_delays: [500, 2_000, 5_000].map(Duration::from_millis).to_vec(),
        }
    }
}

impl Network {
    /// The defaults, with the proxy that the environment names.
    #[must_use]
    pub fn from_env() -> Self {
        let mut network = Self { no_proxy: no_proxy::from_env(), ..Self::default() };
        for (scheme, proxy) in [("http", &mut network.proxy), ("https", &mut network.https_proxy)] {
            match common::proxy::from_env(scheme) {
                Ok(urls) => *proxy = urls.iter().find_map(|url| Proxy::new(url).ok()),
                Err(error) => _ = network.unusable_proxies.insert(scheme, error),
            }
        }
        network
    }

    /// Fails if `url` would be requested through a proxy that was refused.
    fn require_usable_proxy(&self, url: &Url) -> Result<(), ReleaseError> {
        let is_direct = no_proxy::covers(&self.no_proxy, url.host_str().unwrap_or_default());
        match self.unusable_proxies.get(url.scheme()) {
            Some(error) if !is_direct => Err(ReleaseError::Proxy(*error)),
            _ => Ok(()),
        }
    }

    /// The proxy through which `uri` is requested.
    fn proxy_for(&self, uri: &Uri) -> Option<&Proxy> {
        let proxy = match &self.https_proxy {
            Some(https_proxy) if uri.scheme_str() == Some("https") => https_proxy,
            _ => self.proxy.as_ref()?,
        };
        if proxy.is_no_proxy(uri) || no_proxy::covers(&self.no_proxy, uri.host().unwrap_or_default()) {
            return None;
        }
        Some(proxy)
    }

    /// An agent for one request to `uri`. It follows no redirects.
    fn agent_for(&self, uri: &Uri) -> Agent {
        let tls = TlsConfig::builder()
            // The platform's verifier reads the system's CA bundle, or the one that SSL_CERT_FILE names.
            .root_certs(RootCerts::PlatformVerifier)
            .unversioned_rustls_crypto_provider(common::tls::crypto_provider())
            .build();
        Agent::config_builder()
            .http_status_as_error(false)
            .max_redirects(0)
            .proxy(self.proxy_for(uri).cloned())
            .tls_config(tls)
            .user_agent(concat!("etcd-ha/", env!("CARGO_PKG_VERSION")))
            .timeout_resolve(Some(self.connect_timeout))
            .timeout_connect(Some(self.connect_timeout))
            .timeout_per_read(Some(self.io_timeout))
            .timeout_per_write(Some(self.io_timeout))
            .build()
            .into()
    }
}

/// A failed request.
pub(crate) struct Failure {
    pub(crate) error: ReleaseError,
    /// Whether a retry can help.
    pub(crate) temporary: bool,
}

impl From<ReleaseError> for Failure {
    fn from(error: ReleaseError) -> Self {
        Self { error, temporary: false }
    }
}

/// Counts the failures in a row.
pub(crate) struct Retries<'a> {
    network: &'a Network,
    failures: usize,
}

impl<'a> Retries<'a> {
    pub(crate) fn new(network: &'a Network) -> Self {
        Self { network, failures: 0 }
    }

    /// Waits before the next attempt. Returns the error if a retry cannot help or none is left.
    pub(crate) fn wait_after(&mut self, failure: Failure, job: &Job<'_>) -> Result<(), ReleaseError> {
        match self.network.retry_delays.get(self.failures) {
            Some(delay) if failure.temporary => {
                self.failures += 1;
                job.report(&format!("trying again: {}", failure.error), 0, None);
                std::thread::sleep(*delay);
                Ok(())
            }
            _ => Err(failure.error),
        }
    }

    /// Allows all retries again, since data arrived.
    pub(crate) fn reset(&mut self) {
        self.failures = 0;
    }
}

/// A response with status 200, 206 or 416.
pub(crate) struct Response {
    pub(crate) status: u16,
    /// The size of the body in bytes.
    pub(crate) length: Option<u64>,
    /// The position of a partial response in the file.
    pub(crate) start: Option<u64>,
    body: ureq::BodyReader<'static>,
    route: Route,
    /// Whether the next byte of the body is the first one of the file.
    is_at_beginning: bool,
}

impl Response {
    /// Reads the next bytes of the body; 0 at its end. An end before the announced length is a failure.
    ///
    /// A web page from another server than the first one is a failure, too. Later checks would only name the first server.
    pub(crate) fn read(&mut self, buffer: &mut [u8]) -> Result<usize, Failure> {
        let length = self.body.read(buffer).map_err(|error| self.route.failure(error.into()))?;
        let is_web_page = self.is_at_beginning && buffer[..length].trim_ascii_start().starts_with(b"<");
        self.is_at_beginning = false;
        if is_web_page && let Some(first_server) = self.route.redirected_from.clone() {
            return Err(Fault::WebPage { first_server }.of(&self.route.url).into());
        }
        Ok(length)
    }
}

/// Parses a URL of the user. The error does not repeat the URL, which may have a password.
pub(crate) fn parse_url(text: &str) -> Result<Url, ReleaseError> {
    require_clear_login(text).map_err(|error| ReleaseError::BadUrl(error.to_string()))?;
    Url::parse(text).map_err(|error| ReleaseError::BadUrl(error.to_string()))
}

/// Requests a URL, starting at byte `from`. A request that begins with https is never redirected to http.
///
/// This function follows the redirects itself, because ureq's errors do not tell which server has failed.
pub(crate) fn get(network: &Network, first_url: &Url, from: u64) -> Result<Response, Failure> {
    let mut url = first_url.clone();
    let mut redirect_count = 0;
    loop {
        network.require_usable_proxy(&url)?;
        let uri: Uri = url.as_str().parse().map_err(|error| ReleaseError::BadUrl(format!("{error}")))?;
        let route = Route::new(network, first_url, &url, &uri);
        let mut request = network.agent_for(&uri).get(&uri).header("accept-encoding", "identity");
        if from > 0 {
            request = request.header("range", format!("bytes={from}-"));
        }
        let response = request.call().map_err(|error| route.failure(error))?;
        if !response.status().is_redirection() {
            return accept_response(response, route, from);
        }
        if redirect_count == MAX_REDIRECTS {
            return Err(route.describe_error("too many redirects").into());
        }
        redirect_count += 1;
        let location = response.headers().get("location").and_then(|value| value.to_str().ok());
        url = resolve_redirect(first_url, &url, location).map_err(|reason| route.describe_error(reason))?;
    }
}

/// Returns the URL to which `current_url` redirects with this `Location` header. `first_url` began the chain of redirects.
/// The error says why the redirect is refused. It omits the location, which may contain secrets.
fn resolve_redirect(first_url: &Url, current_url: &Url, location: Option<&str>) -> Result<Url, &'static str> {
    let location = location.ok_or("it redirects, but names no URL")?;
    let next_url = current_url.join(location).map_err(|_| "it redirects to an invalid URL")?;
    match next_url.scheme() {
        "http" if first_url.scheme() == "https" => Err("it redirects to an unencrypted URL"),
        "http" | "https" => Ok(next_url),
        _ => Err("it redirects to another protocol than HTTP"),
    }
}

/// Checks the status of the final response to a request that starts at byte `from`, and opens its body.
fn accept_response(response: ureq::http::Response<ureq::Body>, route: Route, from: u64) -> Result<Response, Failure> {
    let status = response.status().as_u16();
    // A resumed download gets the rest of the file (206), or learns that the file ends before `from` (416).
    let answers_range = from > 0 && matches!(status, 206 | 416);
    if status != 200 && !answers_range {
        let temporary = matches!(status, 408 | 429 | 500 | 502..=504);
        let error = ReleaseError::Status { url: route.url, status, redirected_from: route.redirected_from };
        return Err(Failure { error, temporary });
    }
    let header = |name| response.headers().get(name).and_then(|value| value.to_str().ok());
    Ok(Response {
        status,
        length: header("content-length").and_then(|length| length.trim().parse().ok()),
        start: header("content-range").and_then(range_start),
        body: response.into_body().into_reader(),
        route,
        is_at_beginning: status == 200,
    })
}

/// Fetches a text of at most `limit` bytes.
pub(crate) fn text(network: &Network, url: &Url, limit: u64) -> Result<String, Failure> {
    let mut response = get(network, url, 0)?;
    let mut text = Vec::new();
    let mut buffer = vec![0; 16 * 1024];
    loop {
        match response.read(&mut buffer)? {
            0 => return Ok(String::from_utf8_lossy(&text).into_owned()),
            n => text.extend_from_slice(&buffer[..n]),
        }
        if text.len() as u64 > limit {
            return Err(Fault::TooLarge(limit).of(redacted(url)).into());
        }
    }
}

/// The URL without its password, query and fragment, which may be secrets.
pub(crate) fn redacted(url: &Url) -> String {
    let mut url = url.clone();
    // Only URLs without a host cannot have a password.
    let _ = url.set_password(None);
    url.set_query(None);
    url.set_fragment(None);
    url.into()
}

/// Returns 100 for `bytes 100-299/300` (RFC 9110, section 14.4).
fn range_start(value: &str) -> Option<u64> {
    value.trim().strip_prefix("bytes ")?.split_once('-')?.0.trim().parse().ok()
}

/// The URL and the proxy of a request, for errors.
struct Route {
    url: String,
    proxy: Option<String>,
    /// The server that was asked first, if it has redirected to another one.
    redirected_from: Option<String>,
}

impl Route {
    /// Describes a request for `uri`. `url` is the same address, which redirects may have made out of `first_url`.
    fn new(network: &Network, first_url: &Url, url: &Url, uri: &Uri) -> Self {
        let mut route = Self { url: redacted(url), proxy: None, redirected_from: None };
        if let Some(proxy) = network.proxy_for(uri) {
            route.proxy = Some(format!("{}:{}", proxy.host(), proxy.port()));
        }
        if url.origin() != first_url.origin() {
            route.redirected_from = Some(first_url.origin().ascii_serialization());
        }
        route
    }

    /// Adds the request's URL and proxy to the reason for its failure.
    fn describe_error(&self, reason: impl Into<Box<dyn Error + Send + Sync>>) -> ReleaseError {
        ReleaseError::Network {
            url: self.url.clone(),
            proxy: self.proxy.clone(),
            redirected_from: self.redirected_from.clone(),
            source: reason.into(),
        }
    }

    fn failure(&self, error: ureq::Error) -> Failure {
        let temporary = match &error {
            ureq::Error::Timeout(_) => true,
            ureq::Error::Io(error) => is_temporary(error.kind()),
            _ => false,
        };
        let source: Box<dyn Error + Send + Sync> = match error {
            ureq::Error::Timeout(Timeout::PerRead | Timeout::PerWrite) => "the connection timed out".into(),
            ureq::Error::Timeout(Timeout::Resolve) => "resolving the name timed out".into(),
            ureq::Error::Timeout(_) => "connecting timed out".into(),
            ureq::Error::HostNotFound => "the host is not known".into(),
            ureq::Error::Io(error) => error.into(),
            other => other.into(),
        };
        Failure { error: self.describe_error(source), temporary }
    }
}

/// Whether a retry can help. It does not help if a name cannot be resolved: a closed network never resolves it, and the
/// user should learn that at once.
fn is_temporary(kind: ErrorKind) -> bool {
    matches!(
        kind,
        ErrorKind::ConnectionRefused
            | ErrorKind::ConnectionReset
            | ErrorKind::ConnectionAborted
            | ErrorKind::NotConnected
            | ErrorKind::BrokenPipe
            | ErrorKind::TimedOut
            | ErrorKind::UnexpectedEof
            | ErrorKind::HostUnreachable
            | ErrorKind::NetworkUnreachable
            | ErrorKind::NetworkDown
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_ranges() {
        for (value, start) in [
            ("bytes 100-299/300", Some(100)),
            ("bytes 0-0/*", Some(0)),
            ("bytes */300", None),
            ("items 1-2/3", None),
            ("", None),
        ] {
            assert_eq!(range_start(value), start, "{value}");
        }
    }

    #[test]
    fn urls_in_messages_contain_no_secrets() {
        for (url, expected) in [
            ("http://h/a?token=t#x", "http://h/a"),
            ("https://me:s3cret@h:1/a@b", "https://me@h:1/a@b"),
            ("https://h/a", "https://h/a"),
        ] {
            assert_eq!(redacted(&Url::parse(url).unwrap()), expected, "{url}");
        }
    }

    #[test]
    fn a_redirect_keeps_the_encryption_and_gives_no_password_to_another_host() {
        let url = Url::parse("https://me:s3cret@h/a/b").unwrap();
        for (location, expected) in [
            (Some("c"), Ok("https://me:s3cret@h/a/c")),
            (Some("//other/c"), Ok("https://other/c")),
            (Some("https://other/c?sig=a%2Bb+c%3D"), Ok("https://other/c?sig=a%2Bb+c%3D")),
            (Some("http://h/c"), Err("it redirects to an unencrypted URL")),
            (Some("ftp://h/c"), Err("it redirects to another protocol than HTTP")),
            (Some("https://["), Err("it redirects to an invalid URL")),
            (None, Err("it redirects, but names no URL")),
        ] {
            assert_eq!(resolve_redirect(&url, &url, location).map(String::from), expected.map(String::from));
        }
    }
}
