//! Types for the values of a file, beside those of serde.

use super::problem::Problem;
use super::reader::missing;
use super::tree::At;
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use std::fmt;
use std::ops::Range;

impl<'de, T: Deserialize<'de>> Deserialize<'de> for At<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (value, start, end) = Deserialize::deserialize(deserializer)?;
        Ok(Self::new(value, start..end))
    }
}

/// The value of a key. It is empty if the key is missing or the value is wrong.
#[derive(Debug, Clone)]
pub struct Field<T> {
    pub at: Option<At<T>>,
    /// Whether the key is there.
    is_given: bool,
}

/// The reader refuses an empty text for a type of this name.
#[derive(serde::Deserialize)]
struct NotEmpty<T>(At<T>);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Field<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // The reader has reported the error.
        let at = NotEmpty::deserialize(deserializer).ok().map(|value| value.0);
        Ok(Self { at, is_given: true })
    }
}

impl<T> Default for Field<T> {
    fn default() -> Self {
        Self { at: None, is_given: false }
    }
}

impl<T> Field<T> {
    /// The value, or else that of `default`.
    pub fn or<'a>(&'a self, default: &'a Self) -> Option<&'a At<T>> {
        self.at.as_ref().or(default.at.as_ref())
    }

    /// The value without its place.
    pub fn value(self) -> Option<T> {
        self.at.map(|at| at.value)
    }

    /// The value of a key that must be there; adds a problem if it is missing. `within` is the place of its mapping.
    pub fn required(self, key: &str, within: &Range<usize>, problems: &mut Vec<Problem>) -> At<T>
    where
        T: Default,
    {
        if !self.is_given {
            problems.push(missing(key, within.start));
        }
        self.at.unwrap_or_else(|| At::new(T::default(), within.start..within.start))
    }
}

/// One text or a list of texts.
#[derive(Debug, Clone, Default, serde::Deserialize)]
#[serde(from = "OneOrMany")]
pub struct Texts(pub Vec<At<String>>);

/// The reader accepts a single text for a type of this name.
#[derive(serde::Deserialize)]
struct OneOrMany(Vec<Field<String>>);

impl From<OneOrMany> for Texts {
    fn from(texts: OneOrMany) -> Self {
        Self(texts.0.into_iter().filter_map(|text| text.at).collect())
    }
}

/// A mapping with any keys.
#[derive(Debug, Clone)]
pub struct Entries<T>(pub Vec<(At<String>, At<T>)>);

impl<T> Default for Entries<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Entries<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct EntriesVisitor<T>(std::marker::PhantomData<T>);
        impl<'de, T: Deserialize<'de>> Visitor<'de> for EntriesVisitor<T> {
            type Value = Entries<T>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("keys and values\nwrite each on a line of its own, as `key: value`")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Entries<T>, A::Error> {
                let mut entries = Vec::new();
                while let Some(key) = map.next_key()? {
                    // The reader has reported the error of a wrong value.
                    entries.extend(map.next_value().ok().map(|value| (key, value)));
                }
                Ok(Entries(entries))
            }
        }
        deserializer.deserialize_map(EntriesVisitor(std::marker::PhantomData))
    }
}
