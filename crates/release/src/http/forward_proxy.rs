//! Sends plain http through an HTTP proxy without a tunnel.

use common::no_proxy;
use data_encoding::BASE64;
use std::io;
use ureq::ProxyProtocol;
use ureq::config::Config;
use ureq::http::Uri;
use ureq::unversioned::transport::{
    Buffers, ConnectionDetails, Connector, DefaultConnector, NextTimeout, TcpConnector, Transport,
};

/// Connects like ureq, except for plain http through an HTTP proxy, and for the entries of `NO_PROXY` that ureq ignores.
///
/// ureq asks the proxy for a tunnel (CONNECT) whatever the URL. Many proxies allow tunnels only to port 443; for plain
/// http they expect a request with the whole URL (RFC 9112, section 3.2.2).
#[derive(Debug)]
pub(super) struct ForwardConnector {
    pub inner: DefaultConnector,
    /// The settings without a proxy.
    pub direct: Config,
    /// The settings for plain http.
    pub plain: Config,
    pub no_proxy: String,
}

/// The details of a connection to another place, or with other settings.
fn redirected<'a>(
    details: &ConnectionDetails<'a>,
    uri: &'a Uri,
    config: &'a Config,
) -> Result<ConnectionDetails<'a>, ureq::Error> {
    Ok(ConnectionDetails {
        uri,
        addrs: details.resolver.resolve(uri, config, details.timeout)?,
        config,
        request_level: details.request_level,
        resolver: details.resolver,
        now: details.now,
        timeout: details.timeout,
        current_time: details.current_time.clone(),
        run_connector: details.run_connector.clone(),
        register_shutdown: details.register_shutdown.clone(),
    })
}

impl Connector for ForwardConnector {
    type Out = Box<dyn Transport>;

    fn connect(&self, details: &ConnectionDetails, chained: Option<()>) -> Result<Option<Self::Out>, ureq::Error> {
        // ureq's own connection to a proxy has settings without one.
        if details.config.proxy().is_none() {
            return self.inner.connect(details, chained);
        }
        let is_plain = details.uri.scheme_str() == Some("http");
        if (is_plain && self.plain.proxy().is_none())
            || no_proxy::covers(&self.no_proxy, details.uri.host().unwrap_or_default())
        {
            return self.inner.connect(&redirected(details, details.uri, &self.direct)?, chained);
        }
        let proxy = self
            .plain
            .proxy()
            .filter(|proxy| proxy.protocol() == ProxyProtocol::Http && is_plain && !proxy.is_no_proxy(details.uri));
        let Some(proxy) = proxy else { return self.inner.connect(details, chained) };
        let to_proxy = redirected(details, proxy.uri(), details.config)?;
        let authority = details.uri.authority().map_or("", |authority| authority.as_str());
        let host = authority.rsplit_once('@').map_or(authority, |(_, host)| host);
        let credentials = proxy.username().map(|user| {
            let credentials = format!("{user}:{}", proxy.password().unwrap_or_default());
            format!("proxy-authorization: Basic {}\r\n", BASE64.encode(credentials.as_bytes()))
        });
        let head = Some((format!("http://{host}"), credentials.unwrap_or_default()));
        let inner = TcpConnector::default().connect(&to_proxy, chained)?;
        Ok(inner.map(|inner| ForwardTransport { inner, head }.boxed()))
    }
}

/// Changes the first request for the proxy.
#[derive(Debug)]
struct ForwardTransport<T> {
    inner: T,
    /// Scheme and host for the request line, and the header with the proxy's credentials.
    head: Option<(String, String)>,
}

impl<T: Transport> Transport for ForwardTransport<T> {
    fn buffers(&mut self) -> &mut dyn Buffers {
        self.inner.buffers()
    }

    fn transmit_output(&mut self, mut amount: usize, timeout: NextTimeout) -> Result<(), ureq::Error> {
        if let Some((origin, credentials)) = self.head.take() {
            amount = absolute_form(self.inner.buffers().output(), amount, &origin, &credentials)
                .ok_or_else(|| io::Error::other("the request does not fit its buffer"))?;
        }
        self.inner.transmit_output(amount, timeout)
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, ureq::Error> {
        self.inner.await_input(timeout)
    }

    fn is_open(&mut self) -> bool {
        self.inner.is_open()
    }
}

/// Inserts `origin` before the path of the request in `buffer[..length]`, and `header` after the request line. Returns
/// the new length.
fn absolute_form(buffer: &mut [u8], length: usize, origin: &str, header: &str) -> Option<usize> {
    let request = std::str::from_utf8(buffer.get(..length)?).ok()?;
    let (method, rest) = request.split_once(' ')?;
    let (target, headers) = rest.split_once("\r\n")?;
    let request = format!("{method} {origin}{target}\r\n{header}{headers}");
    buffer.get_mut(..request.len())?.copy_from_slice(request.as_bytes());
    Some(request.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proxy_gets_the_whole_url() {
        let request = b"GET /p HTTP/1.1\r\nhost: h\r\n\r\n";
        let mut buffer = [0; 64];
        buffer[..request.len()].copy_from_slice(request);
        let length = absolute_form(&mut buffer, request.len(), "http://h:1", "a: b\r\n").unwrap();
        assert_eq!(&buffer[..length], b"GET http://h:1/p HTTP/1.1\r\na: b\r\nhost: h\r\n\r\n");
        assert_eq!(absolute_form(&mut buffer, length, "http://h:1/and/much/more", ""), None);
    }
}
