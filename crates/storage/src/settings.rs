//! Where a bucket is, and how to log in.

use crate::credentials::{Keys, Login, profile_name};
use crate::profiles::{self, variable};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use url::Url;

/// The region that servers without regions accept.
pub const DEFAULT_REGION: &str = "us-east-1";
/// The sizes of the parts of an upload, in bytes. S3 takes 10,000 parts of at least 5 MiB, and the sender has one in memory.
pub const PART_SIZES: RangeInclusive<u64> = 5 << 20..=512 << 20;
const DEFAULT_PART_SIZE: u64 = 16 << 20;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BucketSettings {
    pub name: String,
    /// The beginning of all object names: empty, or with a slash at its end.
    pub prefix: String,
    /// The server's URL. `None` is AWS.
    pub endpoint: Option<String>,
    /// Without one, the region that the server names counts.
    pub region: Option<String>,
    /// Whether the bucket's name is in the path, and not in the host name. The default is true for other servers than AWS, and
    /// for a name with a dot, which AWS's certificate does not cover.
    pub path_style: Option<bool>,
    /// The CAs to trust instead of the system's.
    pub ca: Option<PathBuf>,
    pub credentials: Login,
    /// In bytes.
    pub part_size: Option<u64>,
}

#[derive(Debug, thiserror::Error)]
#[error("the endpoint is no URL like `https://s3.example.com`")]
pub struct InvalidEndpoint;

impl BucketSettings {
    /// The size in bytes up to which a file is uploaded in one request.
    #[must_use]
    pub fn part_size(&self) -> u64 {
        self.part_size.unwrap_or(DEFAULT_PART_SIZE)
    }

    /// The URL to which the names of files are appended.
    ///
    /// # Errors
    /// The endpoint is no valid URL.
    pub fn url(&self, region: &str) -> Result<String, InvalidEndpoint> {
        // Signatures need all other characters of a prefix as they are, and these encoded.
        let prefix = self.prefix.replace('@', "%40").replace('+', "%2B");
        Ok(format!("{}/{prefix}", self.bucket_url(region)?))
    }

    /// The URL of the whole bucket, without a slash at its end.
    pub(crate) fn bucket_url(&self, region: &str) -> Result<String, InvalidEndpoint> {
        let country = if region.starts_with("cn-") { ".cn" } else { "" };
        let endpoint = self.endpoint.clone().unwrap_or_else(|| format!("https://s3.{region}.amazonaws.com{country}"));
        let mut url = Url::parse(&endpoint).map_err(|_| InvalidEndpoint)?;
        if !["http", "https"].contains(&url.scheme()) || !url.username().is_empty() || url.password().is_some() {
            return Err(InvalidEndpoint);
        }
        url.set_query(None);
        url.set_fragment(None);
        if self.path_style.unwrap_or(self.endpoint.is_some() || self.name.contains('.')) {
            return Ok(format!("{}/{}", url.as_str().trim_end_matches('/'), self.name));
        }
        let host = format!("{}.{}", self.name, url.host_str().ok_or(InvalidEndpoint)?);
        url.set_host(Some(&host)).map_err(|_| InvalidEndpoint)?;
        Ok(url.as_str().trim_end_matches('/').to_owned())
    }
}

/// The region to ask first, by the conventions of AWS's programs.
pub(crate) fn first_region(bucket: &BucketSettings) -> String {
    let of_profile = || {
        let name = match &bucket.credentials {
            Login::Keys(keys) => profile_name(keys, &variable),
            Login::InstanceRole => profile_name(&Keys::default(), &variable),
        };
        profiles::shared(&name).get("region").map(|region| region.to_string())
    };
    let usual = || variable("AWS_REGION").or_else(|| variable("AWS_DEFAULT_REGION")).or_else(of_profile);
    let region = bucket.region.clone().or_else(|| usual().filter(|region| is_region(region)));
    region.unwrap_or_else(|| DEFAULT_REGION.to_owned())
}

/// Whether a text is safe as a part of a host name and of a signature.
pub(crate) fn is_region(text: &str) -> bool {
    (1..=63).contains(&text.len()) && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls() {
        for (name, endpoint, path_style, region, want) in [
            ("b", None, None, "eu-west-1", Some("https://b.s3.eu-west-1.amazonaws.com/a%2Bb/")),
            ("b.example", None, None, "eu-west-1", Some("https://s3.eu-west-1.amazonaws.com/b.example/a%2Bb/")),
            ("b", None, None, "cn-north-1", Some("https://b.s3.cn-north-1.amazonaws.com.cn/a%2Bb/")),
            ("b", Some("https://h:443/s3/"), None, "r", Some("https://h/s3/b/a%2Bb/")),
            ("b", Some("http://h:9000"), Some(false), "r", Some("http://b.h:9000/a%2Bb/")),
            ("b", Some("h:9000"), None, "r", None),
            ("b", Some("https://me:secret@h"), None, "r", None),
        ] {
            let (name, prefix, endpoint) = (name.to_owned(), "a+b/".to_owned(), endpoint.map(str::to_owned));
            let settings = BucketSettings { name, prefix, endpoint, path_style, ..BucketSettings::default() };
            assert_eq!(settings.url(region).ok().as_deref(), want);
        }
    }
}
