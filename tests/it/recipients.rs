//! The inventory accepts exactly the public keys to which age can encrypt a backup.

use bech32::{Bech32, Bech32m, Fe32, Fe32IterExt as _, Hrp};

#[test]
#[expect(deprecated, reason = "the `age` of most distributions has no post-quantum keys yet")]
fn the_inventory_and_age_accept_the_same_keys() {
    let mut texts = Vec::new();
    for prefix in ["age", "age1pq", "age-secret-key-"].map(Hrp::parse_unchecked) {
        // A key has 52 characters of five bits. The last four bits are padding.
        for length in 50..=54 {
            for character in [Fe32::Q, Fe32::P, Fe32::S] {
                let data = || std::iter::repeat_n(character, length);
                let text: String = data().with_checksum::<Bech32>(&prefix).chars().collect();
                texts.extend([text.to_uppercase(), text.replacen('a', "A", 1), format!("{text}q"), text]);
                texts.push(data().with_checksum::<Bech32m>(&prefix).chars().collect());
            }
        }
    }
    let mut accepted = 0;
    for text in texts {
        let is_accepted = model::inventory::is_recipient(&text);
        assert_eq!(is_accepted, text.parse::<age::x25519::Recipient>().is_ok(), "{text}");
        accepted += usize::from(is_accepted);
    }
    assert_eq!(accepted, 2);
}
