//! Downloads that go through redirects and proxies.

use std::sync::Arc;

use common::error::Explain as _;
use release::Proxy;

use super::remote::{SUMS, TARGET, TEMPLATE, mirror, release, sums};
use super::server::{Answer, Server};
use super::{Controller, assert_complete, exit, message, url};

fn proxy(url: &str) -> Option<Proxy> {
    Some(Proxy::new(url).unwrap())
}

#[test]
fn follows_a_limited_number_of_redirects() {
    let content = release();
    let origin = mirror(&content);
    let origin_url = origin.url("");
    let front =
        Server::start(move |request| Answer::redirect(format!("{origin_url}{}?signature=s3cret", request.target)));
    // The origin rejects the query. The error names the final URL without it.
    let error = Controller::new().obtain(&url(front.url(TEMPLATE))).unwrap_err();
    let not_found = message(error);
    assert!(not_found.contains(&origin.url(SUMS)) && !not_found.contains("s3cret"), "{not_found}");

    let origin_url = origin.url("");
    let front = Server::start(move |request| match request.target.strip_prefix("/old") {
        Some(rest) => Answer::redirect(rest.to_owned()),
        None => Answer::redirect(format!("{origin_url}{}", request.target)),
    });
    let source = url(front.url(&format!("/old{TEMPLATE}")));
    assert_complete(&Controller::new().obtain(&source).unwrap(), &content);

    let circle = Server::start(|request| Answer::redirect(request.target.clone()));
    let error = Controller::new().obtain(&url(circle.url(TEMPLATE))).unwrap_err();
    assert!(message(error).ends_with("too many redirects"));
    assert_eq!(circle.targets().len(), 11);
}

#[test]
fn names_the_server_that_fails_after_a_redirect() {
    let proxy = Server::start(|_| Answer::status(403));
    let front = Server::start(|_| Answer::redirect("https://assets.invalid/file?signature=s3cret".to_owned()));
    let mut controller = Controller::without_retries();
    controller.network.https_proxy = self::proxy(&proxy.url(""));
    let error = controller.obtain(&url(front.url(TEMPLATE))).unwrap_err();
    assert!(error.hint().unwrap().starts_with(&format!("`{}` redirects there", front.url(""))));
    let message = message(error);
    let expected = format!("failed to fetch `https://assets.invalid/file` through proxy `{}`", proxy.address());
    assert!(message.contains(&expected) && !message.contains("s3cret"), "{message}");
}

#[test]
fn names_both_servers_if_the_target_of_a_redirect_is_blocked() {
    let content = release();
    let shared_origin = Arc::new(mirror(&content));
    let answers: [fn() -> Answer; 2] = [|| Answer::status(403), || Answer::whole(b"\n<html>Blocked</html>")];
    for answer in answers {
        for blocked_file in [SUMS, TARGET] {
            let blocker = Server::start(move |_| answer());
            let blocker_url = blocker.url("");
            let origin = shared_origin.clone();
            let front = Server::start(move |request| {
                let server = if request.target == blocked_file { blocker_url.clone() } else { origin.url("") };
                Answer::redirect(format!("{server}{}", request.target))
            });
            let error = Controller::without_retries().obtain(&url(front.url(TEMPLATE))).unwrap_err();
            let text = format!("{} {}", error.hint().unwrap(), message(error));
            assert!(text.contains(&blocker.url(blocked_file)), "{text}");
            assert!(text.contains(&format!("`{}` redirects there", front.url(""))), "{text}");
            assert!(text.contains("allow both hosts"), "{text}");
        }
    }
}

#[test]
fn uses_absolute_urls_or_tunnels_for_proxies() {
    let content = release();
    // Only the proxy can resolve this host.
    let host = "http://mirror.invalid";
    let proxy =
        Server::of(vec![(format!("{host}{TARGET}"), content.clone()), (format!("{host}{SUMS}"), sums(&content))]);
    let address = proxy.address();
    let mut controller = Controller::new();
    controller.network.proxy = self::proxy(&format!("http://me:s3cret@{address}"));
    assert_complete(&controller.obtain(&url(format!("{host}{TEMPLATE}"))).unwrap(), &content);
    for request in proxy.log() {
        assert_eq!(request.header("host"), Some("mirror.invalid"));
        assert_eq!(request.header("proxy-authorization"), Some("Basic bWU6czNjcmV0"));
    }

    // https goes through a tunnel.
    let mut controller = Controller::without_retries();
    controller.network.proxy = self::proxy(&format!("http://me:s3cret@{address}"));
    let before = proxy.log().len();
    let error = controller.obtain(&url(format!("https://mirror.invalid{TEMPLATE}"))).unwrap_err();
    assert_eq!(exit(&error), "Failed");
    let message = message(error);
    assert!(message.contains(&format!("through proxy `{address}`")), "{message}");
    let asked = &proxy.log()[before];
    assert_eq!((asked.method.as_str(), asked.target.as_str()), ("CONNECT", "mirror.invalid:443"));
    assert_eq!(asked.header("proxy-authorization"), Some("Basic bWU6czNjcmV0"));
}

#[test]
fn bypasses_the_proxy() {
    let content = release();
    let server = mirror(&content);
    let proxy = Server::start(|_| Answer::status(502));
    let mut controller = Controller::new();
    let address = proxy.address();
    let protocol = self::proxy("http://p").unwrap().protocol();
    let settings = Proxy::builder(protocol).host("127.0.0.1").port(address.port()).no_proxy("127.0.0.1").build();
    controller.network.proxy = Some(settings.unwrap());
    assert_complete(&controller.obtain(&url(server.url(TEMPLATE))).unwrap(), &content);
    assert!(proxy.log().is_empty());
}

#[test]
fn bypasses_the_proxy_for_a_range_of_addresses() {
    let content = release();
    let server = mirror(&content);
    let proxy = Server::start(|_| Answer::status(502));
    let mut controller = Controller::new();
    controller.network.proxy = self::proxy(&proxy.url(""));
    controller.network.no_proxy = "example.net, 127.0.0.0/8".to_owned();
    assert_complete(&controller.obtain(&url(server.url(TEMPLATE))).unwrap(), &content);
    assert!(proxy.log().is_empty());
}
