//! Which variable names the proxy for a URL.

use crate::url_login::{UnclearLogin, require_clear_login};

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the proxy's URL in the environment cannot be used: {0}")]
pub struct UnusableProxy(UnclearLogin);

/// The proxies for URLs with this scheme. The first valid one counts.
///
/// # Errors
/// A part of a proxy's password could be taken for its host.
pub fn from_env(scheme: &str) -> Result<Vec<String>, UnusableProxy> {
    let proxies = candidates(scheme, |name| std::env::var(name).ok());
    for url in &proxies {
        require_clear_login(url).map_err(UnusableProxy)?;
    }
    Ok(proxies)
}

fn candidates(scheme: &str, variable: impl Fn(&str) -> Option<String>) -> Vec<String> {
    let names: &[&str] =
        if scheme == "http" { &["ALL_PROXY", "HTTP_PROXY"] } else { &["ALL_PROXY", "HTTPS_PROXY", "HTTP_PROXY"] };
    names.iter().flat_map(|name| [variable(name), variable(&name.to_ascii_lowercase())]).flatten().collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn plain_http_does_not_use_the_proxy_for_https() {
        for (set, http, https) in [
            ("HTTPS_PROXY", None, "HTTPS_PROXY"),
            ("https_proxy http_proxy", Some("http_proxy"), "https_proxy"),
            ("HTTP_PROXY", Some("HTTP_PROXY"), "HTTP_PROXY"),
            ("HTTPS_PROXY ALL_PROXY", Some("ALL_PROXY"), "ALL_PROXY"),
        ] {
            let first = |scheme| {
                super::candidates(scheme, |name| set.contains(name).then(|| name.to_owned())).into_iter().next()
            };
            assert_eq!((first("http").as_deref(), first("https").as_deref()), (http, Some(https)));
        }
    }
}
