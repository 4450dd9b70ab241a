//! The facts about the member's configuration, certificates and backup job.

use crate::host::{CertificateSource, HostFacts, SpecRecord, decode};

pub(super) fn read_config(facts: &mut HostFacts, key: &str, value: &str) {
    match key {
        "layout" => facts.config.layout = value.parse().ok(),
        "rolled-back" => facts.config.rolled_back = Some(value.to_owned()),
        "environment" => facts.config.environment = Some(decode(value)),
        "previous-environment" => facts.config.previous_environment = Some(decode(value)),
        "specs" => facts.config.specs = Some(SpecRecord::read(&decode(value)).into()),
        "join" => facts.config.join = Some(decode(value)),
        "backup" => facts.backups.timer.get_or_insert_default().read(value),
        "drill" => facts.backups.last_drill = crate::host::PassedDrill::parse(value),
        "marks-unit" => facts.backups.marks_unit = Some(decode(value)),
        "notes-marks" => facts.backups.notes_marks = true,
        _ => {}
    }
}

pub(super) fn read_certificates(facts: &mut HostFacts, key: &str, value: &str) {
    match key {
        "certificate" => {
            let certificate = value.split_once(' ').map(|(name, text)| (name.to_owned(), decode(text)));
            facts.tls.certificates.extend(certificate);
        }
        "previous-certificate" => facts.tls.previous_certificate = Some(decode(value)),
        "source" => {
            if let [name, sha256, text] = value.splitn(3, ' ').collect::<Vec<_>>()[..] {
                let source = CertificateSource { sha256: sha256.to_owned(), certificates: decode(text) };
                facts.tls.sources.insert(name.to_owned(), source);
            }
        }
        "ca-key" => facts.tls.ca_keys.extend(value.split_once(' ').map(|(ca, key)| (ca.to_owned(), key.to_owned()))),
        "pki-record" => facts.tls.pki_record.add(value),
        "revoked" => read_revocation_list(facts, value),
        _ => {}
    }
}

fn read_revocation_list(facts: &mut HostFacts, encoded: &str) {
    let received = data_encoding::BASE64.decode(encoded.as_bytes()).unwrap_or_default();
    // The observation drops a NUL byte at the end of a file.
    let with_last_byte = [&received[..], &[0]].concat();
    // A damaged list must not pass for one without revocations.
    facts.tls.revocation_list.clear();
    for list in [received, with_last_byte] {
        if let Some(serials) = pki::revoked_serials(&list) {
            facts.tls.revoked = serials;
            facts.tls.revocation_list = list;
            return;
        }
    }
}
