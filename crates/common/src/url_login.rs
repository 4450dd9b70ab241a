//! Keeps the password in a URL out of errors and DNS queries.

use std::ops::Range;

/// A URL in which the end of the login is unclear. A parser would take a part of the password for the host, the port or the path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "it is unclear where its password ends and its host name begins; in a password or a path, write `@` as `%40`, `/` as `%2F`, `?` as `%3F` and `#` as `%23`"
)]
pub struct UnclearLogin;

/// Checks that a parser will find the whole password of `url`, which may lack its scheme.
///
/// # Errors
/// What seems to be a host with a port or a login may be the beginning of a password.
pub fn require_clear_login(url: &str) -> Result<(), UnclearLogin> {
    let after_scheme = url.split_once("://").filter(|(scheme, _)| !scheme.contains(':')).map_or(url, |(_, rest)| rest);
    let end_of_authority = after_scheme.find(['/', '\\', '?', '#']).unwrap_or(after_scheme.len());
    let (authority, path) = after_scheme.split_at(end_of_authority);
    if authority.contains(':') && path.contains('@') { Err(UnclearLogin) } else { Ok(()) }
}

/// Replaces each password in the URLs of a text with asterisks. The text keeps its length, so places in it stay valid.
#[must_use]
pub fn mask_passwords(text: &str) -> String {
    let mut masked = String::with_capacity(text.len());
    for line in text.split_inclusive('\n') {
        let mut pieces = line.split_inclusive("://");
        masked.extend(pieces.next());
        for after_scheme in pieces {
            let password = find_password(after_scheme).unwrap_or_default();
            masked += &after_scheme[..password.start];
            masked += &"*".repeat(password.len());
            masked += &after_scheme[password.end..];
        }
    }
    masked
}

/// Finds all that may be a password in the text after `://`: from the first colon to the last `@`.
fn find_password(after_scheme: &str) -> Option<Range<usize>> {
    let colon = after_scheme.find(':')?;
    let last_at_sign = after_scheme.rfind('@')?;
    let is_in_authority = !after_scheme[..colon].contains(['/', ' ']);
    if is_in_authority && colon < last_at_sign { Some(colon + 1..last_at_sign) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_is_unclear_if_an_at_sign_follows_the_authority() {
        for url in
            ["https://me:p@ss/word@host/a", "https://me:12/3@host", "me:p@ss#x@proxy:3128", "http://me:a://b@host"]
        {
            assert_eq!(require_clear_login(url), Err(UnclearLogin), "{url}");
        }
        for url in
            ["https://me:p%40ss%2Fword@host/a", "https://me:p@ss@host/a", "https://host/etcd@1/a", "file:///a:b@c"]
        {
            assert_eq!(require_clear_login(url), Ok(()), "{url}");
        }
    }

    #[test]
    fn passwords_are_masked_in_place() {
        for (text, masked) in [
            ("url: https://me:p@ss/wö@host/a\nx: a@b", "url: https://me:********@host/a\nx: a@b"),
            ("[https://host:9000, ssh://me@host:22/a]", "[https://host:9000, ssh://me@host:22/a]"),
            ("`ssh://me:a b@host/a` is wrong", "`ssh://me:***@host/a` is wrong"),
            ("s3://bucket/a:b@c", "s3://bucket/a:b@c"),
        ] {
            assert_eq!(mask_passwords(text), masked);
        }
    }
}
