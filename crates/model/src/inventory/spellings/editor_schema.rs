//! The JSON Schema for editors: the schema of the usual spellings, widened by all others that the parser accepts.

use super::hosts::{HOST_KEYS, OTHER_KEYS};
use super::{ECDSA_NAMES, SSH_ALIASES, SUBJECT_ALIASES};
use crate::inventory::schema::build_usual_schema;
use crate::yaml::folded;
use serde_json::{Map, Value, json};

const TRUE_WORDS: [&str; 4] = ["true", "yes", "y", "on"];
const FALSE_WORDS: [&str; 4] = ["false", "no", "n", "off"];

/// The JSON Schema (draft 2020-12) of an inventory. Editors use it to complete and check the file.
/// It begins with the documented form of each key, and adds the short forms and other spellings that the parser accepts.
#[must_use]
pub fn json_schema() -> String {
    let mut schema = build_usual_schema();
    // Which keys a host needs depends on the form of `hosts`.
    schema["$defs"]["Host"]["required"] = json!([]);
    accept_all_spellings(&mut schema, "Inventory", "#");
    if let Some(definitions) = schema["$defs"].as_object_mut() {
        for (name, section) in definitions {
            accept_all_spellings(section, name, &format!("#/$defs/{name}"));
            require_keys_in_any_spelling(section);
        }
    }
    format!("{schema:#}\n")
}

/// Lets a mapping accept all spellings of its keys and values. `pointer` is the mapping's place in the schema.
fn accept_all_spellings(section: &mut Value, name: &str, pointer: &str) {
    let Some(properties) = section.get_mut("properties").and_then(Value::as_object_mut) else { return };
    let mut patterns = Map::new();
    for (key, property) in properties {
        let mut forms = if key == "hosts" { list_forms_of_hosts() } else { list_forms_of_type(property) };
        forms.extend(list_short_forms(name, key));
        *property = json!({ "description": property["description"], "anyOf": forms });
        let reference = format!("{pointer}/properties/{key}");
        patterns.insert(build_key_pattern(name, key), json!({ "$ref": reference }));
    }
    section["patternProperties"] = Value::Object(patterns);

    // A section that requires no key may be left empty.
    if list_items(&section["required"]).is_empty() {
        section["type"] = json!(["object", "null"]);
    }
}

/// Replaces a mapping's `required`, which knows only one spelling. The top level keeps that field, since scripts may read it.
fn require_keys_in_any_spelling(section: &mut Value) {
    let keys = list_items(&section["required"]).iter().filter_map(Value::as_str);
    let conditions: Vec<Value> = keys.map(require_key).collect();
    if !conditions.is_empty() {
        section["required"] = json!([]);
        section["allOf"] = Value::Array(conditions);
    }
}

/// Returns the usual form of a value, and the forms that the reader accepts for every value of that type.
fn list_forms_of_type(property: &Value) -> Vec<Value> {
    let mut usual = property.clone();
    if let Some(keywords) = usual.as_object_mut() {
        keywords.remove("description");
    }
    let mut words: Vec<&str> = list_items(&property["enum"]).iter().filter_map(Value::as_str).collect();
    for variant in list_items(&property["oneOf"]) {
        words.extend(variant["const"].as_str());
        words.extend(list_items(&variant["enum"]).iter().filter_map(Value::as_str));
    }
    if !words.is_empty() {
        return vec![usual, accept_words(&words)];
    }
    match property["type"].as_str() {
        Some("boolean") => vec![accept_switch()],
        Some("integer") => vec![usual, accept_pattern(r"^\+?[0-9][0-9_]*$")],
        Some("string") if property["pattern"].is_null() => vec![accept_scalar()],
        _ => vec![usual],
    }
}

/// Returns the forms that only this key has. Each short form in `respell` needs an entry here.
fn list_short_forms(section: &str, key: &str) -> Vec<Value> {
    match (section, key) {
        ("Inventory", "confirm") => vec![accept_boolean(true)],
        ("Inventory", "tls") | ("Tls", _) | ("Ssh", "become" | "host_key_checking") => vec![accept_switch()],
        ("Inventory" | "Host", "cluster" | "name" | "service") => vec![json!({ "type": ["number", "boolean"] })],
        ("Etcd", "metrics") => vec![accept_switch(), refer_to("Metrics/properties/port")],
        (_, "settings" | "unchecked_settings") => vec![accept_list(&accept_pattern("="))],
        ("ClientEntry", "kind") => vec![accept_words(&["kubeadm", "k8s"])],
        ("Pki", "key") => vec![accept_words(&ECDSA_NAMES)],
        ("Backup", "keep") => vec![refer_to("Keep/properties/last")],
        ("Backup", "encrypt") => vec![accept_boolean(false), accept_pattern("^age1"), accept_list(&accept_scalar())],
        ("Backup", "targets") => {
            let target = json!({ "anyOf": [refer_to("Target"), accept_scalar()] });
            vec![accept_list(&target), target]
        }
        _ => Vec::new(),
    }
}

/// Returns the forms of `hosts`: a list, a mapping by name, a single host, and a text with commas.
fn list_forms_of_hosts() -> Vec<Value> {
    let host = json!({
        "type": "object",
        "allOf": [refer_to("Host")],
        "anyOf": [require_key("address"), require_key("name")]
    });
    let reserved_names = [HOST_KEYS, OTHER_KEYS].concat();
    let by_name = json!({
        "type": "object",
        "propertyNames": { "not": accept_words(&reserved_names) },
        "additionalProperties": { "anyOf": [refer_to("Host"), accept_scalar()] }
    });
    let mut one_by_name = by_name.clone();
    one_by_name["minProperties"] = json!(1);
    one_by_name["maxProperties"] = json!(1);
    let item = json!({ "anyOf": [host, one_by_name, accept_scalar()] });
    vec![accept_list(&item), by_name, host, accept_scalar()]
}

/// Returns a regular expression for all spellings of a key and of its other names.
fn build_key_pattern(section: &str, key: &str) -> String {
    let aliases: &[(&str, &str)] = match section {
        "Ssh" => &SSH_ALIASES,
        "Subject" => &SUBJECT_ALIASES,
        _ => &[],
    };
    let mut names = vec![key];
    for &(alias, usual) in aliases {
        if usual == key {
            names.push(alias);
        }
    }
    build_pattern(&names, "[-_]*")
}

/// Returns a regular expression for the words in any case, with `gap` around each letter. JSON Schema has no flag for the case.
fn build_pattern(words: &[&str], gap: &str) -> String {
    let mut alternatives = Vec::new();
    for word in words {
        let mut pattern = String::new();
        for letter in folded(word).chars() {
            pattern.extend(['[', letter, letter.to_ascii_uppercase(), ']']);
            pattern.push_str(gap);
        }
        alternatives.push(pattern);
    }
    format!("^{gap}({})$", alternatives.join("|"))
}

/// Requires a key in any spelling. The first alternative lets an editor name the missing key.
fn require_key(key: &str) -> Value {
    let lacks_key = json!({ "propertyNames": { "not": accept_words(&[key]) } });
    json!({ "anyOf": [{ "required": [key] }, { "not": lacks_key }] })
}

fn accept_words(words: &[&str]) -> Value {
    accept_pattern(&build_pattern(words, "[-_ ]*"))
}

fn accept_pattern(pattern: &str) -> Value {
    json!({ "type": "string", "pattern": pattern })
}

/// Accepts all spellings of one boolean.
fn accept_boolean(state: bool) -> Value {
    let words = if state { TRUE_WORDS } else { FALSE_WORDS };
    json!({ "anyOf": [{ "const": state }, accept_pattern(&build_pattern(&words, ""))] })
}

/// Accepts all spellings of both booleans.
fn accept_switch() -> Value {
    json!({ "anyOf": [accept_boolean(true), accept_boolean(false)] })
}

/// Accepts any single value, since the parser reads numbers and booleans as text.
fn accept_scalar() -> Value {
    json!({ "type": ["string", "number", "boolean"] })
}

fn accept_list(item: &Value) -> Value {
    json!({ "type": "array", "items": item })
}

fn refer_to(definition: &str) -> Value {
    json!({ "$ref": format!("#/$defs/{definition}") })
}

/// Returns the items of an array, and none for any other value.
fn list_items(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}
