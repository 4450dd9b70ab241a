//! Turns the output of the programs that `observe.sh` runs into lines of the form `key value`.

use common::words::find;
use data_encoding::BASE64;
use std::collections::BTreeMap;

/// A file that the script has announced.
struct Wanted {
    key: String,
    is_lines: bool,
}

/// The longest key. Each line of a section repeats it, and the host is not trusted.
const LONGEST_KEY: usize = 100;
/// The number of parts of all files that count.
const MOST_PARTS: usize = 100_000;
/// The size in bytes after which the rest of an answer is left out.
const LARGEST: usize = 8 << 20;

/// The answer with one fact per line. A section without an end is left out, with all that follows.
pub fn expand(mut answer: &[u8]) -> String {
    let (mut facts, mut wanted) = (String::new(), BTreeMap::new());
    while !answer.is_empty() && facts.len() < LARGEST {
        let end = answer.iter().position(|byte| *byte == b'\n').unwrap_or(answer.len());
        let line = String::from_utf8_lossy(&answer[..end]);
        answer = answer.get(end + 1..).unwrap_or_default();
        match line.split_once(' ') {
            Some(("section", rest)) => {
                let Some((key, delimiter)) = rest.split_once(' ').filter(|_| rest.len() <= LONGEST_KEY) else { break };
                let delimiter = format!("\n{delimiter}\n");
                let Some(end) = find(answer, delimiter.as_bytes()) else { break };
                section(key, &answer[..end], &wanted, &mut facts);
                answer = &answer[end + delimiter.len()..];
            }
            Some((kind @ ("file" | "lines"), rest)) => {
                if let Some((key, path)) = rest.split_once('|').filter(|(key, _)| key.len() <= LONGEST_KEY) {
                    wanted.insert(path.to_owned(), Wanted { key: key.to_owned(), is_lines: kind == "lines" });
                }
            }
            _ => facts.extend([&line, "\n"]),
        }
    }
    facts
}

fn section(key: &str, output: &[u8], wanted: &BTreeMap<String, Wanted>, facts: &mut String) {
    match key {
        "files" => {
            for (path, parts) in files(output) {
                match wanted.get(&*String::from_utf8_lossy(path)) {
                    Some(Wanted { key, is_lines: true }) => lines(key, &parts.join(&0), facts),
                    Some(Wanted { key, .. }) => whole(key, &parts.join(&0), facts),
                    None => {}
                }
            }
        }
        // An empty log counts as one of zeros. etcd truncates such a log for a moment at each start.
        "wal" => whole(key, if output.is_empty() { &[0] } else { output }, facts),
        "routes" => {
            let (former, present) = output.split_at(find(output, b"1: lo:").unwrap_or_default());
            lines("former-route", former, facts);
            lines("route", present, facts);
        }
        _ => lines(key, output, facts),
    }
}

/// The parts of each file between its NUL bytes, from `grep -azHZ ''`. That prints the file's name before each part, and a NUL byte
/// after both, so no content can pass for another file. It does not tell whether the file ends with a NUL byte.
fn files(output: &[u8]) -> BTreeMap<&[u8], Vec<&[u8]>> {
    let (mut fields, mut files) = (output.split(|byte| *byte == 0).take(2 * MOST_PARTS), BTreeMap::<_, Vec<_>>::new());
    while let (Some(path), Some(part)) = (fields.next(), fields.next()) {
        files.entry(path).or_default().push(part);
    }
    files
}

fn whole(key: &str, content: &[u8], facts: &mut String) {
    facts.extend([key, " ", &BASE64.encode(content), "\n"]);
}

fn lines(key: &str, text: &[u8], facts: &mut String) {
    for line in String::from_utf8_lossy(text).lines() {
        if facts.len() < LARGEST {
            facts.extend([key, " ", line, "\n"]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sections_become_lines() {
        for (answer, expected) in [
            ("uid 0\nsection unit X\nA=1\nuid 7\n\nX\nclock 1", "uid 0\nunit A=1\nunit uid 7\nclock 1\n"),
            ("section space X\n\nX\n", ""),
            ("section wal X\nlog\nX\n", "wal bG9n\n"),
            ("section wal X\n\nX\n", "wal AA==\n"),
            ("uid 0\nsection wal X\nuid 7\n", "uid 0\n"),
            ("section routes X\na\n1: lo: up\nb\n\nX\n", "former-route a\nroute 1: lo: up\nroute b\n"),
            (
                "file join|/a\nlines release 3|/b\nsection files X\n/a\0log\0/b\0x\ny\n\0\nX\n",
                "join bG9n\nrelease 3 x\nrelease 3 y\n",
            ),
            // The first file contains the name of the second, which was deleted meanwhile.
            ("file join|/a\nfile environment|/b\nsection files X\n/a\0\0/a\0/b\0\nX\n", "join AC9i\n"),
        ] {
            assert_eq!(expand(answer.as_bytes()), expected, "{answer:?}");
        }
    }
}
