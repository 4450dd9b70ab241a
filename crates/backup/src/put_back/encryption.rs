//! Whether the API server can read the values of a backup. One that it cannot decrypt breaks each list of that kind.

use common::words::quoted;
use std::collections::BTreeSet;

/// Kinds of objects, each with a provider and key that its values have. `None` stands for plain values.
pub(super) type Keys = BTreeSet<(String, Option<String>)>;

/// Why the API server may be unable to read what would be written. Only the live values tell which keys it has.
pub(super) fn doubt(written: &Keys, live: &Keys) -> Option<String> {
    written.difference(live).find_map(|(kind, key)| {
        let has_kind = live.iter().any(|(other, _)| other == kind);
        match key {
            Some(name) if has_kind || live.iter().all(|(_, other)| other != key) => {
                Some(format!("the backup's {kind} are encrypted with {}, and no live ones are", quoted(name)))
            }
            None if has_kind => Some(format!("the backup's {kind} are not encrypted, and all live ones are")),
            _ => None,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::kubernetes::encryption;

    #[test]
    fn only_a_key_that_live_values_have_is_trusted() {
        let keys = |all: &[(&str, &str)]| -> Keys {
            all.iter().map(|(kind, value)| ((*kind).to_owned(), encryption(value.as_bytes()))).collect()
        };
        let [old, also_old, new, other_provider, plain] = [
            "k8s:enc:aesgcm:v1:a:1",
            "k8s:enc:aesgcm:v1:a:2:3",
            "k8s:enc:aesgcm:v1:b:1",
            "k8s:enc:kms:v2:a:1",
            "k8s\0",
        ]
        .map(|value| ("secrets", value));
        for (written, live, is_trusted) in [
            (old, vec![also_old, new], true),
            (old, vec![new], false),
            (old, vec![other_provider], false),
            (old, vec![plain], false),
            (old, vec![], false),
            (old, vec![("configmaps", old.1)], true),
            (old, vec![("configmaps", old.1), new], false),
            (plain, vec![new], false),
            (plain, vec![new, plain], true),
            (plain, vec![], true),
        ] {
            assert_eq!(doubt(&keys(&[written]), &keys(&live)).is_none(), is_trusted, "{written:?} {live:?}");
        }
    }
}
