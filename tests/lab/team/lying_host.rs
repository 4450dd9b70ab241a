//! One of three hosts has a false record or false certificates. That must not sign, trust or allow anything.

use super::application::Application;
use super::colleague::{Colleague, move_ca_to_repository};
use super::team_rotation::{FINISH, assert_old_certificate_is_refused, begin_rotation, read_trusted_cas};
use crate::members::Members;
use crate::site::{Inventory, Site, shell};
use std::fs;

const LIAR: &str = "node03";
const RECORD: &str = "/etc/etcd/pki-record";
/// A time in milliseconds that is later than that of any true line.
const FAR_FUTURE: u64 = 9_000_000_000_000;
const FALSE_NAME: &str = "stolen.lab.test";

pub fn a_false_record_lifts_no_refusal() {
    let site = Site::deployed();
    let inventory = move_ca_to_repository(&site, 3);
    let alice = Colleague::with_key(&site, "alice");
    let billing = Application::set_up(&site, &Colleague::with_key(&site, "bob"), "billing");
    check_endpoints_guard_port(&site, &alice, &inventory);

    let serial = read_recorded_word(&site, "issued billing");
    site.lab.read(LIAR, &format!("sed -i '/^expires /d' {RECORD}"));
    add_false_line(&site, &format!("expires {serial} 1"));
    add_false_line(&site, "issued invented 0a1b");
    begin_rotation(&site, &alice).says(&["billing"]);
    let trusted_in_rotation = read_trusted_cas(&site);
    alice.run(FINISH).exits(4).says(&["billing"]);

    add_false_line(&site, &format!("finished {}", read_recorded_word(&site, "begun")));
    alice.run("certs rotate-ca").exits(0);
    alice.run(FINISH).exits(4).says(&["billing"]);
    let carol = Colleague::with_key(&site, "carol");
    carol.run("deploy").exits(4);
    carol.run("certs rotate-ca").exits(4).says(&["a rotation is under way"]);
    assert_eq!(read_trusted_cas(&site), trusted_in_rotation);
    billing.assert_is_served_by(&[1, 2, 3]);

    alice.run(&format!("{FINISH} --cut-off-clients")).exits(0).is_healthy(3);
    assert_old_certificate_is_refused(&site, &billing);
    assert!(!alice.list_pki_folder().contains("invented"), "the invented client has got files");
    assert!(!Members::of(&site, 3).etcdctl(1, "user list").contains("invented"));
}

/// Checks that a colleague who lacks the client `billing` cannot take its port away, whatever one host says of its endpoints.
fn check_endpoints_guard_port(site: &Site, colleague: &Colleague<'_>, inventory: &Inventory) {
    let assert_port_is_guarded = || {
        site.write(&Inventory { etcd: "client_port: 2479".to_owned(), ..inventory.clone() });
        colleague.run("deploy").exits(4).says(&["billing", "--cut-off-clients"]);
        site.write(inventory);
    };
    assert_port_is_guarded();
    let withdrawn = format!("endpoints billing client {FAR_FUTURE}");
    let moved = format!("{withdrawn} https://{}:2479", site.lab.address(1));
    for line in [withdrawn, moved] {
        site.lab.read(LIAR, &format!("sed -i '/^endpoints /d' {RECORD}"));
        add_false_line(site, &line);
        // A deploy brings the hosts' records up to date, and must not spread the line.
        colleague.run("deploy").exits(0);
        assert_port_is_guarded();
    }
}

fn add_false_line(site: &Site, line: &str) {
    site.lab.read(LIAR, &format!("echo '{line}' >>{RECORD}"));
}

/// Returns the word that follows this beginning of a line in an honest host's record.
fn read_recorded_word(site: &Site, beginning: &str) -> String {
    let record = site.lab.read("node01", &format!("cat {RECORD}"));
    let word = record.lines().find_map(|line| line.strip_prefix(beginning)?.split_whitespace().next());
    word.unwrap_or_else(|| panic!("no `{beginning}` in\n{record}")).to_owned()
}

pub fn a_foreign_certificate_is_neither_kept_nor_copied() {
    let site = Site::deployed();
    move_ca_to_repository(&site, 3);
    let alice = Colleague::with_key(&site, "alice");
    let trusted_before = read_trusted_cas(&site);
    create_foreign_certificate(&site);
    install_on_liar(&site, "foreign.pem", "server.pem");
    install_on_liar(&site, "foreign-key.pem", "server-key.pem");
    install_on_liar(&site, "foreign-ca.pem", "ca.pem");
    alice.run("deploy").exits(4);
    assert_eq!(read_trusted_cas(&site)[..2], trusted_before[..2]);
    assert_eq!(alice.list_pki_folder(), "");

    install_on_liar(&site, "lab-ca.pem", "ca.pem");
    alice.run("deploy").exits(0).is_healthy(3);
    assert_eq!(read_trusted_cas(&site), trusted_before);
    site.write_file("new.pem", &site.lab.read(LIAR, "cat /etc/etcd/ssl/server.pem"));
    let details =
        shell(&site.path(""), "openssl verify -CAfile lab-ca.pem new.pem && openssl x509 -in new.pem -noout -text");
    assert!(!details.contains(FALSE_NAME), "{details}");
}

/// Writes another CA into the site's folder, and its certificate for the lying host's true names and one more.
fn create_foreign_certificate(site: &Site) {
    let create = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365";
    let script = format!(
        "{create} -subj /CN=foreign -keyout foreign-ca-key.pem -out foreign-ca.pem && \
         {create} -subj /CN={LIAR} -CA foreign-ca.pem -CAkey foreign-ca-key.pem -keyout foreign-key.pem -out foreign.pem \
         -addext basicConstraints=CA:FALSE -addext extendedKeyUsage=serverAuth,clientAuth \
         -addext subjectAltName=IP:{address},IP:127.0.0.1,IP:::1,DNS:localhost,DNS:{LIAR},DNS:{FALSE_NAME}",
        address = site.lab.address(3)
    );
    shell(&site.path(""), &script);
}

/// Overwrites one of the lying member's active TLS files with a file of the site.
fn install_on_liar(site: &Site, source: &str, destination: &str) {
    let text = fs::read_to_string(site.path(source)).unwrap();
    site.lab.read(LIAR, &format!("cat >/etc/etcd/ssl/{destination} <<'END'\n{text}END\n"));
}
