//! Validates YAML against the editor's schema. An unknown keyword in the schema fails the test.

#![allow(clippy::panic, clippy::unwrap_used, reason = "tests share these functions")]

use regex::Regex;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::{LazyLock, Mutex};

static SCHEMA: LazyLock<Value> = LazyLock::new(|| serde_json::from_str(&model::inventory::json_schema()).unwrap());
static COMPILED_PATTERNS: Mutex<BTreeMap<String, Regex>> = Mutex::new(BTreeMap::new());

/// Parses YAML 1.2, as editors do: `yes` and `off` are texts.
pub fn parse_yaml(text: &str) -> Value {
    let options = serde_saphyr::options! { strict_booleans: true, };
    serde_saphyr::from_str_with_options(text, options).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

/// Whether the editor's schema accepts a whole inventory.
pub fn is_accepted(inventory: &Value) -> bool {
    is_valid(&SCHEMA, inventory)
}

fn is_valid(schema: &Value, value: &Value) -> bool {
    if let Some(verdict) = schema.as_bool() {
        return verdict;
    }
    schema.as_object().unwrap().keys().all(|keyword| satisfies_keyword(schema, keyword, value))
}

fn satisfies_keyword(schema: &Value, keyword: &str, value: &Value) -> bool {
    let rule = &schema[keyword];
    let mut parts = rule.as_array().into_iter().flatten();
    let mut entries = value.as_object().into_iter().flatten();
    match keyword {
        "$schema" | "$defs" | "title" | "description" | "format" | "default" => true,
        "$ref" => is_valid(SCHEMA.pointer(&rule.as_str().unwrap()[1..]).unwrap(), value),
        "allOf" => parts.all(|part| is_valid(part, value)),
        "anyOf" => parts.any(|part| is_valid(part, value)),
        "oneOf" => parts.filter(|part| is_valid(part, value)).count() == 1,
        "not" => !is_valid(rule, value),
        "const" => rule == value,
        "enum" => parts.any(|part| part == value),
        "type" if rule.is_array() => parts.any(|part| has_type(value, part)),
        "type" => has_type(value, rule),
        "minimum" => !value.is_number() || value.as_f64() >= rule.as_f64(),
        "maximum" => !value.is_number() || value.as_f64() <= rule.as_f64(),
        "pattern" => value.as_str().is_none_or(|text| matches_pattern(text, rule.as_str().unwrap())),
        "items" => value.as_array().into_iter().flatten().all(|item| is_valid(rule, item)),
        "required" => !value.is_object() || parts.all(|key| value.get(key.as_str().unwrap()).is_some()),
        "minProperties" => !value.is_object() || (entries.count() as u64) >= rule.as_u64().unwrap(),
        "maxProperties" => (entries.count() as u64) <= rule.as_u64().unwrap(),
        "propertyNames" => entries.all(|(key, _)| is_valid(rule, &Value::from(key.as_str()))),
        "properties" => entries.all(|(key, inner)| rule.get(key).is_none_or(|property| is_valid(property, inner))),
        "patternProperties" => {
            entries.all(|(key, inner)| find_by_pattern(schema, key).iter().all(|property| is_valid(property, inner)))
        }
        "additionalProperties" => entries.all(|(key, inner)| {
            let is_known = schema["properties"].get(key).is_some() || !find_by_pattern(schema, key).is_empty();
            is_known || is_valid(rule, inner)
        }),
        _ => panic!("the validator lacks the keyword `{keyword}`"),
    }
}

/// Returns the schemas in `patternProperties` that apply to a key.
fn find_by_pattern<'a>(schema: &'a Value, key: &str) -> Vec<&'a Value> {
    let patterns = schema["patternProperties"].as_object().into_iter().flatten();
    patterns.filter(|(pattern, _)| matches_pattern(key, pattern)).map(|(_, property)| property).collect()
}

fn matches_pattern(text: &str, pattern: &str) -> bool {
    let mut compiled = COMPILED_PATTERNS.lock().unwrap();
    compiled.entry(pattern.to_owned()).or_insert_with(|| Regex::new(pattern).unwrap()).is_match(text)
}

fn has_type(value: &Value, name: &Value) -> bool {
    match value {
        Value::Null => name == "null",
        Value::Bool(_) => name == "boolean",
        Value::Number(number) => name == "number" || (name == "integer" && !number.is_f64()),
        Value::String(_) => name == "string",
        Value::Array(_) => name == "array",
        Value::Object(_) => name == "object",
    }
}
