//! Keys as text. A key can have any bytes.

use data_encoding::HEXLOWER_PERMISSIVE;

/// One line that no other key has: `\\` for a backslash, and `\xNN` for each byte of what cannot be seen.
pub(in crate::cli) fn escape(key: &[u8]) -> String {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("\\x{byte:02x}")).collect::<String>();
    let mut text = String::new();
    for chunk in key.utf8_chunks() {
        for c in chunk.valid().chars() {
            match c {
                '\\' => text += "\\\\",
                c if c.is_ascii_graphic() || c.escape_debug().len() == 1 => text.push(c),
                c => text += &hex(c.to_string().as_bytes()),
            }
        }
        text += &hex(chunk.invalid());
    }
    text.strip_suffix(' ').map(|rest| format!("{rest}\\x20")).unwrap_or(text)
}

/// The reverse of [`escape`]. `None` if a backslash begins anything else.
pub(super) fn unescape(mut text: &[u8]) -> Option<Vec<u8>> {
    let mut key = Vec::new();
    loop {
        let (byte, rest) = match text {
            [] => return Some(key),
            [b'\\', b'\\', rest @ ..] => (b'\\', rest),
            [b'\\', b'x', high, low, rest @ ..] => (HEXLOWER_PERMISSIVE.decode(&[*high, *low]).ok()?[0], rest),
            [b'\\', ..] => return None,
            [byte, rest @ ..] => (*byte, rest),
        };
        key.push(byte);
        text = rest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_cannot_be_seen_is_escaped() {
        assert_eq!(escape("/é \"a\"\n\u{202e}\\ ".as_bytes()), r#"/é "a"\x0a\xe2\x80\xae\\\x20"#);
        assert!([r"\", r"\x4", r"\xzz", r"\q"].iter().all(|text| unescape(text.as_bytes()).is_none()));
    }

    proptest::proptest! {
        #[test]
        fn every_key_comes_back(key: Vec<u8>) {
            let text = escape(&key);
            assert!(!text.contains(char::is_control));
            assert_eq!(unescape(text.as_bytes()), Some(key));
        }
    }
}
