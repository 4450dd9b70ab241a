//! The hosts that are reached without a proxy, matched as curl does.

use ipnet::IpNet;
use std::net::IpAddr;

/// The list in the environment.
#[must_use]
pub fn from_env() -> String {
    ["NO_PROXY", "no_proxy"].map(|name| std::env::var(name).unwrap_or_default()).join(",")
}

/// Whether a list covers the host of a URL. Commas or spaces separate its domains, addresses and ranges of addresses.
#[must_use]
pub fn covers(list: &str, host: &str) -> bool {
    let host = host.trim_matches(['[', ']']).trim_end_matches('.').to_ascii_lowercase();
    list.split([',', ' ', '\t']).any(|entry| match host.parse() {
        _ if entry == "*" => true,
        Ok(address) => is_in_range(address, entry),
        Err(_) => {
            let domain = entry.trim_start_matches("*.").trim_matches('.').to_ascii_lowercase();
            !domain.is_empty() && host.strip_suffix(&domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
        }
    })
}

fn is_in_range(address: IpAddr, range: &str) -> bool {
    let range = range.replace(['[', ']'], "");
    range.parse() == Ok(address) || range.parse::<IpNet>().is_ok_and(|network| network.contains(&address))
}

#[cfg(test)]
mod tests {
    use super::covers;

    #[test]
    fn domains_addresses_and_ranges() {
        for (list, host, want) in [
            ("", "a.example", false),
            ("*", "10.0.0.1", true),
            ("localhost, Example.net", "s3.example.net", true),
            ("localhost .example.net", "example.net.", true),
            ("example.net", "myexample.net", false),
            ("10.0.0.0/8,::1", "10.200.0.1", true),
            ("10.0.0.0/9", "10.200.0.1", false),
            ("10.0.0.0/33", "10.0.0.0", false),
            ("0.1", "10.0.0.1", false),
            ("10.0.0.1", "10.0.0.10", false),
            ("fd00::/8", "[fd19::5]", true),
            ("0.0.0.0/0", "[::1]", false),
        ] {
            assert_eq!(covers(list, host), want, "{list} {host}");
        }
    }
}
