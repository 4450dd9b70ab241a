//! Quotes arguments for a POSIX shell.

/// Quotes `word` as one word for a POSIX `sh`.
///
/// Words of letters, digits and `_-./:,+@` stay as they are. Others get single quotes, in which only the single quote
/// is special (POSIX.1-2024, Shell Command Language, 2.2.2). A command line cannot contain NUL:
/// [`Session::exec`](super::Session::exec) refuses it.
///
/// csh and fish have other rules. The login shell may be one of them, so give it only `sh -s`, and the script on
/// standard input.
#[must_use]
pub fn quote(word: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-./:,+@".contains(&byte);
    if !word.is_empty() && word.bytes().all(is_plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use proptest::prelude::*;

    use super::quote;
    use crate::testing::shells;

    fn parsed_by_shells(words: &[String]) -> Vec<(&'static str, Vec<u8>)> {
        let quoted: Vec<String> = words.iter().map(|word| quote(word)).collect();
        let script = format!("printf '%s\\0' {}", quoted.join(" "));
        shells(&["sh", "dash", "bash", "ksh", "zsh"])
            .into_iter()
            .map(|shell| {
                let output = Command::new(shell).args(["-c", &script]).output().unwrap();
                assert!(output.status.success(), "{shell}: {script:?}");
                (shell, output.stdout)
            })
            .collect()
    }

    #[test]
    fn quote_quotes_only_special_words() {
        for (word, quoted) in [
            ("etcd", "etcd"),
            ("/usr/local/bin/etcd-3.5.16", "/usr/local/bin/etcd-3.5.16"),
            ("10.19.0.55:2379,[::1]:2379", "'10.19.0.55:2379,[::1]:2379'"),
            ("", "''"),
            ("two words", "'two words'"),
            ("a=b", "'a=b'"),
            ("~root", "'~root'"),
            ("$(reboot)", "'$(reboot)'"),
            ("it's", r"'it'\''s'"),
            ("'", r"''\'''"),
            ("''", r"''\'''\'''"),
            ("'a", r"''\''a'"),
            ("two\nlines", "'two\nlines'"),
            ("ümlaut", "'ümlaut'"),
        ] {
            assert_eq!(quote(word), quoted, "{word:?}");
            for (shell, parsed) in parsed_by_shells(&[word.to_owned()]) {
                assert_eq!(parsed, format!("{word}\0").as_bytes(), "{shell}: {word:?}");
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn shells_parse_quoted_words(
            words in prop::collection::vec(
                prop_oneof!["[^\\x00]{0,40}", "[ '\"\\\\\n\r\t$`!*?~#;&|<>(){}=%^-]{0,20}"],
                1..5,
            )
        ) {
            let expected: Vec<u8> = words.iter().flat_map(|word| [word.as_bytes(), b"\0"].concat()).collect();
            for (shell, parsed) in parsed_by_shells(&words) {
                prop_assert_eq!(&parsed, &expected, "{}", shell);
            }
        }
    }
}
