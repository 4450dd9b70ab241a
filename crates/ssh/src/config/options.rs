//! The options for one host, by keyword.

use std::collections::BTreeMap;

use crate::ConfigFile;

/// The supported keywords, as `ssh -G` prints them.
const KEYWORDS: [&str; 27] = [
    "certificatefile",
    "ciphers",
    "connecttimeout",
    "globalknownhostsfile",
    "hashknownhosts",
    "hostkeyalgorithms",
    "hostkeyalias",
    "hostname",
    "identitiesonly",
    "identityagent",
    "identityfile",
    "kbdinteractiveauthentication",
    "kexalgorithms",
    "macs",
    "numberofpasswordprompts",
    "passwordauthentication",
    "port",
    "preferredauthentications",
    "proxycommand",
    "proxyjump",
    "pubkeyauthentication",
    "revokedhostkeys",
    "serveralivecountmax",
    "serveraliveinterval",
    "stricthostkeychecking",
    "user",
    "userknownhostsfile",
];

/// The arguments of `ssh -l user -p port host`, and the configuration files.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Query {
    pub(crate) config: ConfigFile,
    pub(crate) host: String,
    pub(crate) user: Option<String>,
    pub(crate) port: Option<u16>,
}

/// The values of the supported keywords, in order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Options(pub(super) BTreeMap<String, Vec<String>>);

impl Options {
    /// Parses the output of `ssh -G`, which has a keyword and a value per line.
    pub(super) fn parse(text: &str) -> Self {
        let mut values: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (keyword, value) in text.lines().filter_map(|line| line.split_once(' ')) {
            if KEYWORDS.contains(&keyword) {
                values.entry(keyword.to_owned()).or_default().push(value.trim().to_owned());
            }
        }
        Self(values)
    }

    /// The options that differ from `defaults`. Without a HostName, `ssh -G` prints `host` itself.
    pub(super) fn without_defaults(mut self, defaults: &Self, host: &str) -> Self {
        self.0.retain(|keyword, values| match keyword.as_str() {
            "hostname" => values.iter().all(|value| value != host),
            keyword => defaults.0.get(keyword) != Some(values),
        });
        self
    }

    /// All values of a keyword that can be repeated.
    pub(crate) fn all(&self, keyword: &str) -> Option<&[String]> {
        self.0.get(&keyword.to_ascii_lowercase()).map(Vec::as_slice)
    }

    pub(crate) fn one(&self, keyword: &str) -> Option<&str> {
        self.all(keyword)?.first().map(String::as_str)
    }

    /// The value of a keyword, unless it is `none`.
    pub(crate) fn some(&self, keyword: &str) -> Option<&str> {
        self.one(keyword).filter(|value| *value != "none")
    }

    pub(crate) fn parsed<T: std::str::FromStr>(&self, keyword: &str) -> Option<T> {
        self.one(keyword)?.parse().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::Options;

    #[test]
    fn without_defaults_keeps_the_values_from_files() {
        let defaults = Options::parse("user me\nhostname other\nport 22\nidentityfile ~/.ssh/id_rsa\nidentityfile b\n");
        let text = "host node01\nuser ops\nhostname node01\nport 22\nidentityfile /x y\nidentityfile b\ntunnel false\n\
                    proxyjump a,b\n";
        let options = Options::parse(text).without_defaults(&defaults, "node01");
        assert_eq!(options.one("user"), Some("ops"));
        assert_eq!(options.all("identityfile").unwrap(), ["/x y", "b"]);
        assert_eq!(options.one("proxyjump"), Some("a,b"));
        for keyword in ["hostname", "port", "host", "tunnel"] {
            assert_eq!(options.one(keyword), None, "{keyword}");
        }
        assert_eq!(Options::parse(text).without_defaults(&defaults, "alias").one("hostname"), Some("node01"));
    }
}
