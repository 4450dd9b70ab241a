//! The clients in the hosts' records, of which one may be false.

use super::Controller;
use pki::{Connected, Record, list_recorded_clients, note_endpoint_times};
use time::OffsetDateTime;

const TRUTH: &str = "issued shop 0a\nendpoints shop client 5 https://a:1\n";

fn read_record(lines: &str) -> Record {
    let mut record = Record::default();
    lines.lines().for_each(|line| record.add(line));
    record
}

fn list_endpoints(controller: &Controller, hosts: &[&Record]) -> Vec<String> {
    let clients = list_recorded_clients(&controller.settings, hosts).unwrap();
    clients.into_iter().flat_map(|client| client.endpoints).collect()
}

#[test]
fn one_host_can_add_endpoints_but_hide_none() {
    let controller = Controller::new();
    let honest = read_record(TRUTH);
    for (line, from_one_host, from_two_hosts) in [
        ("endpoints shop client 9", &["https://a:1"][..], &[][..]),
        ("endpoints shop client 9 https://b:1", &["https://a:1", "https://b:1"], &["https://b:1"]),
        ("endpoints shop client 4 https://b:1", &["https://a:1"], &["https://a:1"]),
        ("endpoints shop $(id) 9 https://b:1", &["https://a:1"], &["https://a:1"]),
        ("endpoints shop client 9 https://b:1;id", &["https://a:1"], &["https://a:1"]),
    ] {
        let other = read_record(&format!("{TRUTH}{line}"));
        assert_eq!(list_endpoints(&controller, &[&honest, &honest, &other]), from_one_host, "{line}");
        assert_eq!(list_endpoints(&controller, &[&honest, &other, &other]), from_two_hosts, "{line}");
    }
}

#[test]
fn only_a_later_file_overrides_the_hosts() {
    let controller = Controller::new();
    let recorded = read_record(TRUTH);
    let client =
        Connected { name: "shop".parse().unwrap(), kind: "client".into(), endpoints: vec!["https://b:1".into()] };
    // An earlier release has noted no time.
    client.write(&controller.settings).unwrap();
    assert_eq!(list_endpoints(&controller, &[]), ["https://b:1"]);
    assert_eq!(list_endpoints(&controller, &[&recorded]), ["https://a:1"]);

    note_endpoint_times(&controller.settings, std::slice::from_ref(&client), OffsetDateTime::now_utc()).unwrap();
    assert_eq!(list_endpoints(&controller, &[&recorded]), ["https://b:1"]);
    std::fs::remove_file(client.file(&controller.settings)).unwrap();
    assert!(list_endpoints(&controller, &[&recorded]).is_empty());
}

#[test]
fn a_client_has_expired_only_if_most_hosts_say_so() {
    let silent = read_record(TRUTH);
    let expired = read_record(&format!("{TRUTH}expires 0a 1"));
    let count_valid = |hosts| Record::agreed_by(hosts).list_valid_clients(&[].into(), OffsetDateTime::now_utc()).len();
    let with_one_witness = [&silent, &silent, &expired];
    let with_two_witnesses = [&silent, &expired, &expired];
    assert_eq!(count_valid(&with_one_witness), 1);
    assert_eq!(count_valid(&with_two_witnesses), 0);
}
