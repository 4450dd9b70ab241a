//! Where a bucket is, and how to log in.

use crate::credentials::profile_name;
use crate::profiles::{self, variable};
use common::storage::{BucketSettings, DEFAULT_REGION, Keys, Login};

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
