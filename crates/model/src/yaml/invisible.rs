//! Finds characters that look like a space or like nothing, as web pages and word processors leave them.
//!
//! For YAML they are letters. So the error that they cause names another problem, often on another line.

use super::problem::Problem;

fn name(c: char) -> Option<&'static str> {
    match c {
        '\u{a0}' | '\u{2007}' | '\u{202f}' => Some("a no-break space"),
        '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' => Some("an invisible character"),
        _ => (c.is_whitespace() && !c.is_ascii() && !c.is_control()).then_some("a special space"),
    }
}

/// The first such character of each line, except in comments, within quotes, and for a space between two words.
pub(super) fn problems(text: &str) -> Vec<Problem> {
    let mut start = 0;
    let in_line = |line: &str| {
        let offset = start;
        start += line.len();
        let (mut quote, mut before) = (None, ' ');
        for (at, c) in line.char_indices() {
            let is_between_words = c.is_whitespace()
                && before.is_alphanumeric()
                && line[at + c.len_utf8()..].starts_with(char::is_alphanumeric);
            match (quote, c, name(c)) {
                (Some(open), ..) => quote = quote.filter(|_| open != c),
                (None, '"' | '\'', _) if !before.is_alphanumeric() => quote = Some(c),
                (None, '#', _) if before.is_ascii_whitespace() => return None,
                (None, _, Some(what)) if !is_between_words => {
                    let message = format!("YAML takes {what} (U+{:04X}) for a letter", u32::from(c));
                    let problem = Problem::new(message, offset + at..offset + at + c.len_utf8());
                    return Some(problem.help("delete it, or type a normal space in its place"));
                }
                _ => {}
            }
            before = c;
        }
        None
    };
    text.split_inclusive('\n').filter_map(in_line).collect()
}
