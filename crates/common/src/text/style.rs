//! Colours and symbols by their meaning.

use std::fmt::Display;

/// Colours text by its meaning, or leaves it as it is.
///
/// Uses only the eight standard colours, and none as a background, so that light and dark terminals show them as the user
/// chose. A colour is never the only signal.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Style {
    color: bool,
}

impl Style {
    #[must_use]
    pub const fn new(color: bool) -> Self {
        Self { color }
    }

    #[must_use]
    pub const fn is_colored(self) -> bool {
        self.color
    }

    /// For what is done or healthy.
    #[must_use]
    pub fn good(self, text: impl Display) -> String {
        self.sgr("32", text)
    }

    /// For what failed or is not healthy.
    #[must_use]
    pub fn bad(self, text: impl Display) -> String {
        self.sgr("31", text)
    }

    /// For warnings and pending changes.
    #[must_use]
    pub fn warn(self, text: impl Display) -> String {
        self.sgr("33", text)
    }

    /// For what is in progress, and for positions in a diff.
    #[must_use]
    pub fn busy(self, text: impl Display) -> String {
        self.sgr("36", text)
    }

    /// Distinguishes several items, such as hosts, by their numbers.
    #[must_use]
    pub fn tint(self, number: usize, text: impl Display) -> String {
        const CODES: [&str; 6] = ["36", "35", "34", "32", "1;36", "1;35"];
        self.sgr(CODES[number % CODES.len()], text)
    }

    #[must_use]
    pub fn dim(self, text: impl Display) -> String {
        self.sgr("2", text)
    }

    #[must_use]
    pub fn bold(self, text: impl Display) -> String {
        self.sgr("1", text)
    }

    /// ECMA-48, Select Graphic Rendition.
    fn sgr(self, code: &str, text: impl Display) -> String {
        let text = text.to_string();
        if self.color && !text.is_empty() { format!("\x1b[{code}m{text}\x1b[0m") } else { text }
    }
}

/// The signs at the beginning of lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Symbols {
    pub done: &'static str,
    pub failed: &'static str,
    /// For warnings, and for results that are neither good nor bad.
    pub attention: &'static str,
    pub spinner: &'static [&'static str],
    /// The full, current and empty parts of a progress bar.
    pub bar: &'static str,
    /// The bars of a chart, the lowest first.
    pub heights: &'static str,
}

impl Symbols {
    pub const UNICODE: Self = Self {
        done: "✓",
        failed: "✗",
        attention: "!",
        spinner: &["⠋", "⠙", "⠹", "⠸", "⠼", "⠴", "⠦", "⠧", "⠇", "⠏"],
        bar: "━━─",
        heights: "▁▂▃▄▅▆▇█",
    };

    /// For logs and for terminals without Unicode. Words can be searched for.
    pub const ASCII: Self = Self {
        done: "ok:",
        failed: "error:",
        attention: "warning:",
        spinner: &["|", "/", "-", "\\"],
        bar: "##-",
        heights: "_.:-=+*#",
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colours_only_where_wanted() {
        assert_eq!(Style::new(true).good("ok"), "\x1b[32mok\x1b[0m");
        assert_eq!(Style::new(false).good("ok"), "ok");
        assert_eq!(Style::new(true).bad(""), "");
    }
}
