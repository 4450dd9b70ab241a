//! The cluster version, which no RPC returns.

use super::connection::MemberClient;
use etcd::api::CallError;
use semver::Version;

const CALL: &str = "GET /version";

impl MemberClient {
    /// The version whose features all members have: the lowest minor version among them, such as `3.4.0`.
    /// etcd raises it within seconds after the last member was upgraded, and then refuses to start older versions.
    ///
    /// # Errors
    /// The call failed, or the answer is not etcd's.
    pub async fn cluster_version(&self) -> Result<String, CallError> {
        cluster_version(&self.get_page(CALL).await?)
    }
}

/// The version in etcd's answer: `{"etcdserver":"3.5.16","etcdcluster":"3.5.0"}`.
fn cluster_version(answer: &[u8]) -> Result<String, CallError> {
    let answer: serde_json::Value = serde_json::from_slice(answer).unwrap_or_default();
    let version = answer["etcdcluster"].as_str().filter(|version| Version::parse(version).is_ok());
    version
        .map(str::to_owned)
        .ok_or_else(|| CallError::Refused { call: CALL, message: "the answer names no cluster version".to_owned() })
}

#[cfg(test)]
mod tests {
    use super::cluster_version;

    #[test]
    fn cluster_version_is_parsed() {
        let none = "`GET /version`: the answer names no cluster version";
        for (answer, expected) in [
            (r#"{"etcdserver":"3.5.16","etcdcluster":"3.4.0"}"#, "3.4.0"),
            // Without a leader.
            (r#"{"etcdserver":"3.5.16","etcdcluster":"not_decided"}"#, none),
            (r#"{"etcdserver":"3.5.16"}"#, none),
            ("404 page not found", none),
            ("", none),
        ] {
            let version = cluster_version(answer.as_bytes()).unwrap_or_else(|error| error.to_string());
            assert_eq!(version, expected, "{answer}");
        }
    }
}
