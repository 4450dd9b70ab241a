//! Fits messages and tables into the width of a terminal.

use super::layout::{table, width, words};

const PROGRAM: &str = "etcd-ha ";

/// Wraps each line at words, and indents its rest. A command in backticks is never broken, nor is an endpoint.
#[must_use]
pub fn fold(text: &str, columns: usize) -> String {
    text.split('\n').map(|line| fold_line(line, columns)).collect::<Vec<_>>().join("\n")
}

/// The command in a word such as `` `etcd-ha start node01`; ``. A sentence that only mentions a subcommand keeps that name.
fn command_in(word: &str) -> Option<&str> {
    let command = word.trim_end_matches([',', ';', '.', ':']).strip_prefix('`')?.strip_suffix('`')?;
    command.strip_prefix(PROGRAM)?.contains(' ').then_some(command)
}

/// The column at which a line goes on: that of its last cell if it is a row, or else a little behind its beginning.
fn hanging_indent(line: &str, columns: usize) -> usize {
    let indent = line.len() - line.trim_start_matches(' ').len();
    let last_cell = line.rfind("  ").map_or(0, |gap| width(&line[..gap]) + 2);
    if last_cell > indent && last_cell <= columns / 3 { last_cell } else { indent + 2 }
}

/// Whether the last word of a line is its only command. Such a command can move to a line of its own,
/// where it is easy to copy, without tearing a sentence apart.
fn ends_with_only_command(words: &[&str]) -> bool {
    let Some((last_word, earlier_words)) = words.split_last() else { return false };
    command_in(last_word).is_some() && earlier_words.iter().all(|word| command_in(word).is_none())
}

/// Splits a comma-separated list of URLs after each comma if it is wider than `room` columns. The terminal would break it
/// within an address. Any other word stays in one piece.
fn split_long_url_list(word: &str, room: usize) -> Vec<&str> {
    let is_url_list = word.starts_with("http://") || word.starts_with("https://");
    if is_url_list && width(word) > room {
        return word.split_inclusive(',').collect();
    }
    vec![word]
}

fn fold_line(line: &str, columns: usize) -> String {
    // A question ends with a space.
    let (body, end) = line.split_at(line.trim_end_matches(' ').len());
    if body.starts_with(' ') && body.trim_start().starts_with(PROGRAM) {
        return line.to_owned();
    }
    let indent = " ".repeat(hanging_indent(body, columns));
    let (mut lines, mut current) = (Vec::new(), String::new());
    let room = columns.saturating_sub(indent.len());
    let words: Vec<&str> = words(body).into_iter().flat_map(|word| split_long_url_list(word, room)).collect();
    let has_closing_command = ends_with_only_command(&words);
    for word in words {
        let command = if has_closing_command || width(word) > room { command_in(word) } else { None };
        let has_text = !current.trim().is_empty();
        if has_text && (command.is_some() || width(&current) + width(word) > columns) {
            lines.push(std::mem::replace(&mut current, indent.clone()).trim_end().to_owned());
        }
        if let Some(command) = command {
            lines.push(format!("{indent}  {command}"));
            current.clone_from(&indent);
        } else if !word.is_empty() || lines.is_empty() || current != indent {
            current += word;
            current.push(' ');
        }
    }
    if !current.trim().is_empty() {
        lines.push(current.trim_end().to_owned());
    }
    lines.join("\n") + end
}

/// A table whose first row has the titles. If it is wider than `columns`, each row becomes a record of several lines.
#[must_use]
pub fn table_within(rows: &[Vec<String>], columns: Option<usize>) -> String {
    let whole = table(rows);
    let (Some(columns), [titles, rows @ ..]) = (columns, rows) else { return whole };
    if whole.lines().all(|line| width(line) <= columns) {
        return whole;
    }
    let mut lines = Vec::new();
    for row in rows {
        lines.extend(row.first().cloned());
        let mut line = String::new();
        for (title, cell) in titles.iter().zip(row).skip(1).filter(|(_, cell)| !cell.is_empty()) {
            let field = format!("  {title}: {cell}");
            if !line.is_empty() && width(&line) + width(&field) > columns {
                lines.push(std::mem::take(&mut line));
            }
            line += &field;
        }
        lines.push(line);
    }
    fold(&(lines.join("\n") + "\n"), columns)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn lines_break_at_words_and_commands_stay_whole() {
        for (text, expected) in [
            ("  a  b\n\nGo on? ", "  a  b\n\nGo on? "),
            ("error: one two three four five six\n", "error: one two three four five\n  six\n"),
            ("  node01  one two three four five", "  node01  one two three four\n          five"),
            (
                "run `etcd-ha restore -i 'a  b.yaml' latest`, or wait",
                "run\n    etcd-ha restore -i 'a  b.yaml' latest\n  or wait",
            ),
            ("one two three four `etcd-ha deploy` five", "one two three four\n  `etcd-ha deploy` five"),
            ("  etcd-ha restore -i prod.yaml latest --again", "  etcd-ha restore -i prod.yaml latest --again"),
            ("to see why, run `etcd-ha logs a`", "to see why, run\n    etcd-ha logs a"),
            ("`etcd-ha stop a` stops, `etcd-ha start a` starts", "`etcd-ha stop a` stops,\n  `etcd-ha start a` starts"),
            ("use `etcd-ha stop a` or `etcd-ha start a`", "use `etcd-ha stop a` or\n  `etcd-ha start a`"),
            (
                "run `ssh-keygen -R a -f /home/me/known_hosts` now",
                "run\n  `ssh-keygen -R a -f /home/me/known_hosts`\n  now",
            ),
            ("urls  https://a:2379,https://b:2379", "urls  https://a:2379,\n      https://b:2379"),
            ("urls  http://a:1,http://b:1", "urls  http://a:1,http://b:1"),
            ("one ` two three four five six seven", "one ` two three four five six\n  seven"),
        ] {
            assert_eq!(fold(text, 30), expected);
        }
    }

    #[test]
    fn a_wide_table_becomes_records() {
        let rows = [["BACKUP", "AGE", "SIZE", "STATE"], ["/long/path.db", "1 h", "2 KiB", "verified"]]
            .map(|row| row.map(str::to_owned).to_vec());
        assert_eq!(table_within(&rows, Some(30)), "/long/path.db\n  AGE: 1 h  SIZE: 2 KiB\n  STATE: verified\n");
        assert_eq!([Some(80), None].map(|columns| table_within(&rows, columns)), [table(&rows), table(&rows)]);
    }

    proptest! {
        #[test]
        fn folding_loses_no_word(text in "[ab国` \n]{0,80}", columns in 0usize..30) {
            let folded = fold(&text, columns);
            prop_assert!(folded.split_whitespace().eq(text.split_whitespace()));
        }
    }
}
