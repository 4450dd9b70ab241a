//! Generates `docs/reference/inventory.md` from the inventory's JSON schema.

use serde_json::Value;
use std::collections::BTreeMap;

const INTRODUCTION: &str = "# Inventory

An inventory is a YAML file that describes one cluster. `etcd-ha init` writes one, `etcd-ha help inventory` lists these keys in the
terminal, and `etcd-ha schema` prints them for editors. Unknown keys are refused. The last section says
[what a change of each key does](#what-a-change-does).

A dot stands for nesting: `ssh.user` is `ssh: { user: … }`. The keys below `hosts`, `clients` and `backup.targets` belong to each entry.
";

/// The reference page while it is being written.
struct Page {
    /// The schema of the whole inventory, which has the target of each `$ref`.
    schema: Value,
    /// For each `$ref`, the first key that uses it. Later keys link there instead of repeating the nested keys.
    first_key_by_reference: BTreeMap<String, String>,
    markdown: String,
}

impl Page {
    /// Adds a section for each key that the schema of a mapping allows.
    ///
    /// `prefix` is the path of the mapping with a final dot, such as `ssh.`, or empty for the top level.
    fn add_keys(&mut self, mapping_schema: &Value, prefix: &str) {
        let heading_marker = if prefix.is_empty() { "##" } else { "###" };
        let required_names = mapping_schema["required"].as_array().cloned().unwrap_or_default();
        for (name, key_schema) in mapping_schema["properties"].as_object().unwrap() {
            let key = format!("{prefix}{name}");
            self.markdown += &format!("\n{heading_marker} `{key}`\n\n");
            if required_names.contains(&Value::from(name.as_str())) {
                self.markdown += "**Required.** ";
            }
            self.markdown += &describe_key(key_schema);
            self.add_nested_keys(key_schema, &key);
        }
    }

    /// Adds the keys that are nested below `key`, or a link if the page has the same keys already.
    fn add_nested_keys(&mut self, key_schema: &Value, key: &str) {
        let Some(reference) = find_reference(key_schema) else { return };
        let definition = self.schema.pointer(reference.trim_start_matches('#')).unwrap().clone();
        if !definition["properties"].is_object() {
            return;
        }
        if let Some(first_key) = self.first_key_by_reference.get(reference) {
            self.markdown += &format!("\nTakes the same keys as {}.\n", link_to_key(first_key));
            return;
        }
        self.first_key_by_reference.insert(reference.to_owned(), key.to_owned());
        self.add_keys(&definition, &format!("{key}."));
    }
}

/// Returns a line of Markdown with the description in a key's schema, and the allowed values if the schema lists them.
fn describe_key(key_schema: &Value) -> String {
    let description = key_schema["description"].as_str().unwrap().replace('\n', " ");
    let Some(allowed_values) = key_schema["enum"].as_array() else {
        return format!("{description}\n");
    };
    let allowed_words: Vec<&str> = allowed_values.iter().filter_map(Value::as_str).collect();
    format!("{description} Values: `{}`.\n", allowed_words.join("`, `"))
}

/// Returns the `$ref` in a key's schema: that of the value itself, of its list items or map entries, or of an alternative form.
fn find_reference(key_schema: &Value) -> Option<&str> {
    let mut candidates = vec![key_schema, &key_schema["items"], &key_schema["additionalProperties"]];
    if let Some(alternatives) = key_schema["anyOf"].as_array() {
        candidates.extend(alternatives);
    }
    candidates.into_iter().find_map(|candidate| candidate["$ref"].as_str())
}

/// Returns a Markdown link to the heading of an inventory key on the same page. GitHub and mdBook drop the dots from anchors.
pub fn link_to_key(key: &str) -> String {
    format!("[`{key}`](#{})", key.replace('.', ""))
}

/// Returns the inventory's reference as Markdown: a section per key, then the table of what a change of each key does.
pub fn render_page() -> String {
    let schema = model::inventory::build_usual_schema();
    let mut page =
        Page { schema: schema.clone(), first_key_by_reference: BTreeMap::new(), markdown: INTRODUCTION.to_owned() };
    page.add_keys(&schema, "");
    page.markdown + &crate::edits::reference()
}

/// Anchors have no dots, so keys such as `a.bc` and `ab.c` would share one, and links would lead to the wrong key.
#[test]
fn each_key_has_its_own_anchor() {
    let page = render_page();
    let heading_count = page.lines().filter(|line| line.starts_with('#')).count();
    assert_eq!(super::anchors(&page).len(), heading_count);
}

/// The schema nests keys in four ways: in a mapping, in list items, in map entries, and in an alternative form of a value.
#[test]
fn nested_keys_have_headings() {
    let page = render_page();
    for key in ["ssh.user", "hosts.address", "clients.kind", "pki.ca_key.command"] {
        assert!(page.contains(&format!("\n### `{key}`\n")), "{key}");
    }
}
