//! Types of values in an inventory, and their JSON Schemas.

use super::model::Become;
use super::schema::Secret;
use crate::yaml::{At, Entries, Texts};
use common::units::duration;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserialize, Deserializer, Error, MapAccess, Unexpected, Visitor};
use std::borrow::Cow;
use std::fmt;
use std::time::Duration;

/// etcd's options by flag name, with their values as written.
pub(super) type Settings = Entries<String>;

/// A length of time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Time(pub(super) Duration);

impl<'de> Deserialize<'de> for Time {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let expected = "a length of time\nwrite a number and a unit: `500ms`, `10s`, `5m`, `12h`, `30d`, `10y`, or several, like `1h30m`";
        let text = String::deserialize(deserializer)?;
        duration(&text).map(Self).ok_or_else(|| Error::invalid_value(Unexpected::Str(&text), &expected))
    }
}

/// How to treat unknown host keys.
#[derive(Debug, Clone, Copy, serde::Deserialize, JsonSchema)]
#[schemars(inline)]
pub(super) struct HostKeyChecking(#[serde(with = "HostKeyCheckings")] pub(super) common::ssh_target::HostKeyChecking);

#[derive(serde::Deserialize, JsonSchema)]
#[serde(remote = "common::ssh_target::HostKeyChecking", rename_all = "kebab-case")]
#[schemars(inline)]
enum HostKeyCheckings {
    #[serde(alias = "true")]
    Strict,
    AcceptNew,
    #[serde(alias = "false")]
    Off,
}

/// The protocol of the port for metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub(super) enum Scheme {
    Https,
    Http,
}

/// A value of `release.sha256`.
#[derive(Debug, Clone)]
pub(super) enum ReleaseDigest {
    /// The digest of an archive; the key is its architecture.
    Archive(String),
    /// The digests by architecture; the key is the version.
    Version(Vec<(At<String>, At<String>)>),
}

impl<'de> Deserialize<'de> for ReleaseDigest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct DigestVisitor;
        impl<'de> Visitor<'de> for DigestVisitor {
            type Value = ReleaseDigest;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a digest, or the digests of a version by architecture")
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<ReleaseDigest, E> {
                Ok(ReleaseDigest::Archive(text.to_owned()))
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<ReleaseDigest, A::Error> {
                Entries::deserialize(MapAccessDeserializer::new(map)).map(|archs| ReleaseDigest::Version(archs.0))
            }
        }
        deserializer.deserialize_any(DigestVisitor)
    }
}

/// The path of a file on the controller, or the source of a secret.
#[derive(Debug, Clone, JsonSchema)]
#[schemars(untagged, inline)]
pub(super) enum PathOrSecret {
    Path(String),
    Secret(Box<Secret>),
}

impl<'de> Deserialize<'de> for PathOrSecret {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct SourceVisitor;
        impl<'de> Visitor<'de> for SourceVisitor {
            type Value = PathOrSecret;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a path, or a mapping with `file` or `command`")
            }

            fn visit_str<E: Error>(self, path: &str) -> Result<PathOrSecret, E> {
                Ok(PathOrSecret::Path(path.to_owned()))
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<PathOrSecret, A::Error> {
                let secret = Secret::deserialize(MapAccessDeserializer::new(map))?;
                Ok(PathOrSecret::Secret(Box::new(secret)))
            }
        }
        deserializer.deserialize_any(SourceVisitor)
    }
}

macro_rules! json_schemas {
    ($($type:ty: $schema:tt,)*) => {
        $(impl JsonSchema for $type {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> Cow<'static, str> {
                stringify!($type).into()
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                json_schema!($schema)
            }
        })*
    };
}

json_schemas! {
    Become: { "enum": [true, false, "sudo", "doas"] },
    Time: { "type": "string", "pattern": r"^ *([0-9][0-9_]*(\.[0-9]{1,2})? *[YyWwDdHhMmSs][A-Za-z]* *)+$" },
    Texts: { "type": ["string", "number", "boolean", "array"], "items": { "type": ["string", "number", "boolean"] } },
    Settings: {
        "type": ["object", "null"],
        "patternProperties": { "[Gg][Aa][Tt][Ee][Ss]$": { "type": ["string", "array", "object"] } },
        "additionalProperties": { "type": ["string", "number", "boolean", "array"] }
    },
    Entries<ReleaseDigest>: {
        "type": ["object", "null"],
        "patternProperties": {
            "^(amd64|arm64|x86_64|aarch64)$": { "type": "string", "pattern": "^(sha256:)?[0-9A-Fa-f]{64}$" },
            r"^[vV]?[0-9]+\.[0-9]+\.[0-9]+$": {
                "type": "object",
                "patternProperties": { "^(amd64|arm64|x86_64|aarch64)$": { "type": "string", "pattern": "^(sha256:)?[0-9A-Fa-f]{64}$" } },
                "additionalProperties": false
            }
        },
        "additionalProperties": false
    },
}
