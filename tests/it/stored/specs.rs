//! The record of specs on a host. `specs-1.json` is from a lab host after its second deploy.

use super::fixture;
use model::host::SpecRecord;
use serde_json::Value;

#[test]
fn a_record_of_format_1_is_read_whole() {
    let text = std::fs::read_to_string(fixture("specs-1.json")).unwrap();
    let record = SpecRecord::read(&text);
    assert!(record.states.iter().any(|state| state.previous().is_some()));
    let migrated = text.replace(r#""format":1"#, r#""format":2"#);
    assert_eq!(serde_json::to_value(record).unwrap(), serde_json::from_str::<Value>(&migrated).unwrap());

    let newer = SpecRecord::read(&text.replace(r#""format":1"#, r#""format":3"#));
    assert_eq!(newer, SpecRecord { format: 3, states: Vec::new() });
    assert_eq!(SpecRecord::read(&text[..200]), SpecRecord::default());
}
