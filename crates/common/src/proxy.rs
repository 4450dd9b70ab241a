//! Which variable names the proxy for a URL.

/// The proxies for URLs with this scheme. The first valid one counts.
#[must_use]
pub fn from_env(scheme: &str) -> Vec<String> {
    candidates(scheme, |name| std::env::var(name).ok())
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
