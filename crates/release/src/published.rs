//! The official list of releases.

use crate::http::{self, Network, text};
use crate::{Fault, ReleaseError};
use semver::Version;
use serde::Deserialize;

/// GitHub's list of etcd's releases, the newest first. It has those of several months.
pub const OFFICIAL_LIST: &str = "https://api.github.com/repos/etcd-io/etcd/releases?per_page=30";

/// The maximum size of the list. Each release has some 40 KiB.
const LIMIT: u64 = 8 << 20;

#[derive(Deserialize)]
struct Published {
    tag_name: String,
    #[serde(default)]
    draft: bool,
    #[serde(default)]
    prerelease: bool,
}

/// Fetches a list of releases in the format of GitHub's API. Leaves out previews.
///
/// # Errors
/// The list cannot be fetched, or has another format.
pub fn published(network: &Network, url: &str) -> Result<Vec<Version>, ReleaseError> {
    let url = http::parse_url(url)?;
    let text = text(network, &url, LIMIT).map_err(|failure| failure.error)?;
    versions(&text).ok_or_else(|| Fault::NoList.of(http::redacted(&url)))
}

fn versions(text: &str) -> Option<Vec<Version>> {
    let list: Vec<Published> = serde_json::from_str(text).ok()?;
    let released = list.iter().filter(|release| !release.draft && !release.prerelease);
    let versions = released.filter_map(|release| release.tag_name.trim_start_matches('v').parse().ok());
    Some(versions.filter(|version: &Version| version.pre.is_empty()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_releases_count() {
        let list = r#"[
            {"tag_name": "v3.7.4", "draft": false, "prerelease": false, "assets": [{"name": "SHA256SUMS"}]},
            {"tag_name": "v3.8.0-rc.0", "prerelease": false},
            {"tag_name": "v3.8.1", "prerelease": true},
            {"tag_name": "v3.6.18", "draft": true},
            {"tag_name": "api/v3.6.17"},
            {"tag_name": "v3.6.17"}
        ]"#;
        assert_eq!(versions(list), Some(vec![Version::new(3, 7, 4), Version::new(3, 6, 17)]));
        assert_eq!(versions(r#"{"message": "API rate limit exceeded"}"#), None);
    }
}
