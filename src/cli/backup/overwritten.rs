//! Shows which keys `put-back --overwrite` would change. A prefix may also have keys that were written for a good reason.

use super::escapes::escape;
use backup::AddedKeys;
use report::{count, table};
use std::collections::BTreeMap;

/// The most keys in a list, and the most rows in the table of folders.
const SHOWN: usize = 10;

/// Names the keys to overwrite, or else counts them by folder, and names those outside the folder that has most. `keys` is sorted.
pub(super) fn describe_overwritten_keys(keys: &[&[u8]]) -> String {
    if keys.is_empty() {
        return String::new();
    }
    let mut counts: BTreeMap<&[u8], usize> = BTreeMap::new();
    for key in keys {
        *counts.entry(folder_of(key)).or_default() += 1;
    }
    let mut folders = Vec::from_iter(counts);
    folders.sort_by_key(|(_, keys_in_folder)| std::cmp::Reverse(*keys_in_folder));
    let mut rows = vec![vec!["FOLDER".to_owned(), "TO OVERWRITE".to_owned()]];
    for (folder, keys_in_folder) in folders.iter().take(SHOWN) {
        rows.push(vec![name_folder(folder), keys_in_folder.to_string()]);
    }
    let mut text = table(&rows);
    if folders.len() > SHOWN {
        text += &format!("and {}\n", count(folders.len() - SHOWN, "more folder"));
    }
    if keys.len() <= SHOWN {
        return text + &list_keys("to overwrite:", keys.iter().map(|key| escape(key)), keys.len());
    }
    let (main_folder, _) = folders[0];
    let outliers: Vec<&&[u8]> = keys.iter().filter(|key| folder_of(key) != main_folder).collect();
    if outliers.is_empty() {
        return text + &list_keys("to overwrite:", keys.iter().map(|key| escape(key)), keys.len());
    }
    let lead = format!("to overwrite, outside {}:", name_folder(main_folder));
    text + &list_keys(&lead, outliers.iter().map(|key| escape(key)), outliers.len())
}

/// Names the keys that were created since the backup, the oldest first.
pub(super) fn describe_added_keys(added: &AddedKeys) -> String {
    let lines = added.oldest.iter().map(|(revision, key)| format!("{} (revision {revision})", escape(key)));
    list_keys("not in the backup, and left in place; `etcd-ha etcdctl del KEY` deletes one:", lines, added.count)
}

/// Indents the first lines below `lead`, and counts the rest of `total`. Empty if there are none.
fn list_keys(lead: &str, lines: impl Iterator<Item = String>, total: usize) -> String {
    if total == 0 {
        return String::new();
    }
    let mut text = format!("{lead}\n");
    for line in lines.take(SHOWN) {
        text += &format!("  {line}\n");
    }
    if total > SHOWN {
        text += &format!("  and {} more; see `--dry-run -o json`\n", total - SHOWN);
    }
    text
}

/// The key up to its last slash. Empty if it has none.
fn folder_of(key: &[u8]) -> &[u8] {
    let length = key.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1);
    &key[..length]
}

fn name_folder(folder: &[u8]) -> String {
    if folder.is_empty() { "(none)".to_owned() } else { escape(folder) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_keys_outside_the_main_folder_are_named() {
        let mut keys: Vec<String> = (10..30).map(|number| format!("/shop/conf/{number}")).collect();
        keys.extend(["/shop/price".to_owned(), "top\x1b".to_owned()]);
        let keys: Vec<&[u8]> = keys.iter().map(String::as_bytes).collect();
        let expected = "FOLDER       TO OVERWRITE\n/shop/conf/  20\n(none)       1\n/shop/       1\n\
                        to overwrite, outside /shop/conf/:\n  /shop/price\n  top\\x1b\n";
        assert_eq!(describe_overwritten_keys(&keys), expected);
        assert!(describe_overwritten_keys(&keys[..1]).ends_with("to overwrite:\n  /shop/conf/10\n"));
    }
}
