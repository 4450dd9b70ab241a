//! The names of client certificates.

use super::names::MAX_COMMON_NAME;
use std::fmt;
use std::str::FromStr;

/// The name that means the admin certificate.
pub(super) const ADMIN: &str = "admin";

/// The name of a client certificate, also used for its files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientName(pub(super) String);

impl FromStr for ClientName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        if !text.bytes().all(is_valid) || !text.starts_with(|c: char| c.is_ascii_alphanumeric()) {
            Err("a name consists of letters, digits, `-`, `_` and `.`, and begins with a letter or a digit")
        } else if text.len() > MAX_COMMON_NAME {
            Err("a name has 64 characters at most")
        } else if text.ends_with("-key") {
            // `app-key.pem` is the key of `app`.
            Err("a name cannot end in `-key`, because key files do")
        } else if text == "ca" {
            Err("`ca` is reserved for the CA")
        } else {
            Ok(Self(text.to_owned()))
        }
    }
}

impl fmt::Display for ClientName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl ClientName {
    /// Whether it means the admin certificate, which a deploy issues.
    #[must_use]
    pub fn is_admin(&self) -> bool {
        self.0 == ADMIN
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_valid_file_names() {
        for valid in ["app1", "a", "App_2.prod-eu", "0", &"x".repeat(64), "admin", "key"] {
            assert_eq!(valid.parse::<ClientName>().map(|name| name.to_string()).as_deref(), Ok(valid));
        }
        for invalid in
            ["", ".", "..", "../x", "a/b", ".hidden", "-x", "_x", "a b", "a\n", "ä", "app-key", "-key", "ca", "a\0"]
        {
            assert!(invalid.parse::<ClientName>().is_err(), "{invalid:?}");
        }
        assert_eq!("x".repeat(65).parse::<ClientName>(), Err("a name has 64 characters at most"));
    }
}
