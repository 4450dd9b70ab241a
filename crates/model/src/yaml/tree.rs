//! A YAML document as a tree of values, each with its place.
//!
//! The tree keeps scalars as they are written: `version: 3.10` is not the number 3.1.

use super::problem::Problem;
use common::words::quoted;
use serde::de::{self, Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_saphyr::budget::BudgetBreach;
use serde_saphyr::options::{AliasLimits, DuplicateKeyPolicy};
use serde_saphyr::{Error, Location, Spanned};
use std::fmt;
use std::ops::Range;

/// A value and its place in the text, in bytes.
#[derive(Debug, Clone, PartialEq)]
pub struct At<T> {
    pub value: T,
    pub span: Range<usize>,
}

impl<T> At<T> {
    pub fn new(value: T, span: Range<usize>) -> Self {
        Self { value, span }
    }
}

/// A key, which is a scalar, and its value.
pub type Entry = (At<Node>, At<Node>);

/// A value as written.
#[derive(Debug, Clone, PartialEq)]
pub enum Node {
    /// No value, as in `key:`.
    Null,
    /// A scalar without its quotes.
    Scalar(String),
    List(Vec<At<Node>>),
    /// A mapping. Keys can occur more than once.
    Map(Vec<Entry>),
}

impl Node {
    /// The text of a scalar; empty for anything else.
    pub fn text(&self) -> &str {
        if let Self::Scalar(text) = self { text } else { "" }
    }

    /// Whether it is one of the spellings of a key.
    pub(crate) fn is_key(&self, name: &str) -> bool {
        folded(self.text()) == folded(name)
    }

    /// Describes the value for an error message.
    pub(super) fn describe(&self) -> String {
        match self {
            Self::Null => "nothing".to_owned(),
            Self::Scalar(text) if text.is_empty() => "an empty text".to_owned(),
            Self::Scalar(text) => quoted(text),
            Self::List(_) => "a list".to_owned(),
            Self::Map(_) => "a mapping".to_owned(),
        }
    }
}

/// What the spellings of a key or a word have in common: `client_port`, `client-port` and `clientPort` are the same.
pub fn folded(word: &str) -> String {
    word.chars().filter(|c| !"-_".contains(*c)).map(|c| c.to_ascii_lowercase()).collect()
}

/// Parses one document.
///
/// # Errors
/// The text is not valid YAML. The parser stops at the first error.
pub fn parse(text: &str) -> Result<At<Node>, Problem> {
    let mut alias_limits = AliasLimits::default();
    alias_limits.max_total_replayed_events = 100_000;
    alias_limits.max_replay_stack_depth = 16;
    // Enough for thousands of hosts, and little enough to refuse an alias bomb quickly.
    let options = serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_depth: 16,
            max_events: 200_000,
            max_nodes: 100_000,
            max_aliases: 10_000,
            max_anchors: 1_000,
            max_merge_keys: 5_000,
            enforce_alias_anchor_ratio: false,
        },
        duplicate_keys: DuplicateKeyPolicy::PassThrough,
        alias_limits: alias_limits,
        strict_booleans: true,
        with_snippet: false,
    };
    serde_saphyr::from_str_with_options::<Spanned<Raw>>(text, options)
        .map(|raw| resolve(raw, text))
        .map_err(|error| syntax_error(&error, text))
}

/// Explains an error of the parser.
fn syntax_error(error: &Error, text: &str) -> Problem {
    let mut span = error.location().map_or(0..0, |location| error_span(&location, text));
    let message = match error {
        Error::AliasError { error, .. } => return Problem::new(syntax_error(error, text).message, span),
        Error::Budget { breach: BudgetBreach::Depth { .. }, .. } => "it is nested too deeply".to_owned(),
        Error::Budget { .. } => "it has too many values".to_owned(),
        Error::AliasReplayLimitExceeded { .. }
        | Error::AliasExpansionLimitExceeded { .. }
        | Error::AliasReplayStackDepthExceeded { .. }
        | Error::AliasReplayCounterOverflow { .. } => "its aliases (`*name`) expand to too many values".to_owned(),
        Error::Eof { .. } => "it ends too early".to_owned(),
        Error::MultipleDocuments { .. } => "a second document begins here; only one is allowed".to_owned(),
        Error::UnknownAnchor { .. } => "there is no anchor with this name above".to_owned(),
        Error::ExternalMessage { msg, .. }
            if msg.contains("tab")
                && let Some(tab) = indenting_tab(text, span.start) =>
        {
            // The parser reports the end of the value before the tab.
            span = tab..tab + 1;
            "a line is indented by a tab; YAML allows only spaces".to_owned()
        }
        other => {
            // Without the place, which the user sees anyway.
            let message = other.render_with_formatter(&serde_saphyr::UserMessageFormatter);
            let first = message.lines().next().unwrap_or_default();
            first.split(" at line ").next().unwrap_or(first).trim_end_matches(['.', ':']).to_owned()
        }
    };
    Problem::new(format!("not valid YAML: {message}"), span)
}

/// The first tab in the indentation of a line, from the line of a byte on.
fn indenting_tab(text: &str, from: usize) -> Option<usize> {
    let mut start = 0;
    text.split_inclusive('\n').find_map(|line| {
        let indent = &line[..line.len() - line.trim_start_matches([' ', '\t']).len()];
        let tab = indent.find('\t').map(|tab| start + tab);
        start += line.len();
        tab.filter(|_| start > from)
    })
}

/// A value as the parser returns it.
enum Raw {
    Null,
    Text(String),
    /// A boolean or a number. The text has its original spelling.
    Plain(String),
    List(Vec<Spanned<Raw>>),
    Map(Vec<(Spanned<String>, Spanned<Raw>)>),
}

impl<'de> Deserialize<'de> for Raw {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(RawVisitor)
    }
}

struct RawVisitor;

macro_rules! visit_plain {
    ($($method:ident: $type:ty),*) => {
        $(fn $method<E: de::Error>(self, value: $type) -> Result<Raw, E> {
            Ok(Raw::Plain(value.to_string()))
        })*
    };
}

impl<'de> Visitor<'de> for RawVisitor {
    type Value = Raw;

    visit_plain!(visit_bool: bool, visit_i64: i64, visit_u64: u64, visit_i128: i128, visit_u128: u128, visit_f64: f64);

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E: de::Error>(self) -> Result<Raw, E> {
        Ok(Raw::Null)
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Raw, E> {
        Ok(Raw::Text(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Raw, A::Error> {
        std::iter::from_fn(|| list.next_element().transpose()).collect::<Result<_, _>>().map(Raw::List)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Raw, A::Error> {
        std::iter::from_fn(|| map.next_entry().transpose()).collect::<Result<_, _>>().map(Raw::Map)
    }
}

fn resolve(raw: Spanned<Raw>, text: &str) -> At<Node> {
    let node = match raw.value {
        Raw::Null => Node::Null,
        Raw::Text(value) => Node::Scalar(value),
        Raw::Plain(value) => match text.get(span(&raw.defined, text)) {
            Some(written) if !written.is_empty() => Node::Scalar(written.to_owned()),
            _ => Node::Scalar(value),
        },
        Raw::List(items) => Node::List(items.into_iter().map(|item| resolve(item, text)).collect()),
        Raw::Map(entries) => {
            let key = |key: Spanned<String>| At::new(Node::Scalar(key.value), span(&key.referenced, text));
            Node::Map(entries.into_iter().map(|(name, value)| (key(name), resolve(value, text))).collect())
        }
    };
    At::new(node, span(&raw.referenced, text))
}

/// The bytes of a place, limited to the text.
fn span(location: &Location, text: &str) -> Range<usize> {
    let place = location.span();
    let offset = place.byte_offset().and_then(|at| usize::try_from(at).ok());
    let length = place.byte_len().and_then(|length| usize::try_from(length).ok());
    let start = floor(offset.unwrap_or_default(), text);
    let end = floor(start.saturating_add(length.unwrap_or_default()), text);
    start..end
}

/// The place of an error. Errors of the scanner only have a line and a column.
fn error_span(location: &Location, text: &str) -> Range<usize> {
    if location.span().byte_offset().is_some_and(|at| at > 0) {
        return span(location, text);
    }
    let line = usize::try_from(location.line()).unwrap_or(1).saturating_sub(1);
    let column = usize::try_from(location.column()).unwrap_or(1).saturating_sub(1);
    let start: usize = text.split_inclusive('\n').take(line).map(str::len).sum();
    let within: usize = text[start..].chars().take_while(|c| *c != '\n').take(column).map(char::len_utf8).sum();
    start + within..start + within
}

/// The character boundary at or before a byte.
fn floor(at: usize, text: &str) -> usize {
    text.floor_char_boundary(at.min(text.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn show(node: &At<Node>, text: &str) -> String {
        let place = &text[node.span.clone()];
        match &node.value {
            Node::Null => format!("null<{place}>"),
            Node::Scalar(value) => format!("{value}<{place}>"),
            Node::List(items) => {
                let items: Vec<String> = items.iter().map(|item| show(item, text)).collect();
                format!("[{}]", items.join(" "))
            }
            Node::Map(entries) => {
                let entries: Vec<String> =
                    entries.iter().map(|(key, value)| format!("{}={}", show(key, text), show(value, text))).collect();
                format!("{{{}}}", entries.join(" "))
            }
        }
    }

    #[test]
    fn scalars_keep_their_spelling_and_place() {
        for (text, want) in [
            ("a: 3.10", "{a<a>=3.10<3.10>}"),
            ("a: 3.5.16", "{a<a>=3.5.16<3.5.16>}"),
            ("a: 'x y'", "{a<a>=x y<'x y'>}"),
            ("a: 0x1F", "{a<a>=0x1F<0x1F>}"),
            ("a: 0755", "{a<a>=0755<0755>}"),
            ("a: 99999999999999999999", "{a<a>=99999999999999999999<99999999999999999999>}"),
            ("a: off", "{a<a>=off<off>}"),
            ("a: true", "{a<a>=true<true>}"),
            ("a:\nb: ~", "{a<a>=null<> b<b>=null<~>}"),
            ("ünï: ö\nb: 1", "{ünï<ünï>=ö<ö> b<b>=1<1>}"),
            ("- a\n- 2", "[a<a> 2<2>]"),
            ("a: 1\na: 2", "{a<a>=1<1> a<a>=2<2>}"),
            ("1: 2", "{1<1>=2<2>}"),
            ("a: &x 3.10\nb: *x", "{a<a>=3.10<3.10> b<b>=3.10<*x>}"),
            ("a: &x {u: 1}\nb: {<<: *x, v: 2}", "{a<a>={u<u>=1<1>} b<b>={v<v>=2<2> u<*x>=1<*x>}}"),
            ("a: !!str 5", "{a<a>=5<5>}"),
        ] {
            match parse(text) {
                Ok(node) => assert_eq!(show(&node, text), want, "{text}"),
                Err(problem) => panic!("{text}: {problem:?}"),
            }
        }
    }

    #[test]
    fn tabs_that_indent() {
        for (text, from, at) in [
            ("a: b\n\tc: d\n", 0, Some(5)),
            ("a: b\n\tc: d\n", 11, None),
            ("a: |\n  b\n\tc\nd:\n\te", 12, Some(15)),
            ("a:\n  b: c\n  \td: e\n", 3, Some(12)),
            ("a: b\tc\n", 0, None),
            ("a:\tb", 0, None),
            ("", 0, None),
            ("\r\n\t", 0, Some(2)),
        ] {
            assert_eq!(indenting_tab(text, from), at, "{text:?}");
        }
    }
}
