//! Compares the Prometheus alert rules with their runbook, `docs/alerts.md`.

use etcd_ha::clients::prometheus::{RULES, rules_with_links};
use serde_json::Value;

/// Returns the alert rules of all groups, in the order in which `connect prometheus --rules` prints them.
fn parse_alert_rules(text: &str) -> Vec<Value> {
    let rule_file: Value = serde_saphyr::from_str(text).unwrap();
    let mut rules = Vec::new();
    for group in rule_file["groups"].as_array().unwrap() {
        rules.extend_from_slice(group["rules"].as_array().unwrap());
    }
    rules
}

/// The person who gets an alert must find the steps for that alert from the notification alone.
#[test]
fn each_alert_names_its_section_of_the_runbook() {
    for rule in parse_alert_rules(RULES) {
        let anchor = rule["alert"].as_str().unwrap().to_lowercase();
        assert_eq!(rule["annotations"]["runbook"], format!("etcd-ha manual, docs/alerts.md#{anchor}"));
    }
}

#[test]
fn each_alert_links_to_its_section_of_the_users_copy() {
    for (typed, page) in [
        ("https://wiki.example.com/alerts.html", "https://wiki.example.com/alerts.html"),
        ("https://wiki.example.com/on call/alerts.html", "https://wiki.example.com/on%20call/alerts.html"),
        (r#"http://wiki/?page={{a}}\"b""#, "http://wiki/?page=%7B%7Ba}}%5C%22b%22"),
    ] {
        for rule in parse_alert_rules(&rules_with_links(&typed.parse().unwrap())) {
            let anchor = rule["alert"].as_str().unwrap().to_lowercase();
            assert_eq!(rule["annotations"]["runbook_url"], format!("{page}#{anchor}"));
        }
    }
}

/// A new alert needs a section, and the section of a removed alert has to go.
#[test]
fn the_runbook_has_one_section_per_alert() {
    let runbook = std::fs::read_to_string(super::root().join("docs/alerts.md")).unwrap();
    let headings: Vec<&str> = runbook.lines().filter_map(|line| line.strip_prefix("### ")).collect();
    let rules = parse_alert_rules(RULES);
    let alert_names: Vec<&str> = rules.iter().map(|rule| rule["alert"].as_str().unwrap()).collect();
    assert_eq!(headings, alert_names);
}
