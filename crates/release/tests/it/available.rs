//! Which versions each kind of source has.

use super::fake::{Archive, sha256};
use super::server::{Answer, Server};
use super::{Controller, NAME, VERSION, archive_at, url, url_with};
use release::{Arch, Source, is_available};
use std::collections::BTreeMap;

const NEWER: &str = "3.5.36";
const TEMPLATE: &str = "/etcd-v{version}-linux-{arch}.tar.gz";

/// `None` if that is unknown.
fn has(controller: &Controller, source: &Source, version: &str) -> Option<bool> {
    let version = version.parse().unwrap();
    is_available(&controller.network, source, &BTreeMap::new(), &version, Arch::Amd64, &controller.cache()).ok()
}

#[test]
fn each_kind_of_source_tells_which_version_it_has() {
    let files = Controller::new();
    let content = Archive::release(VERSION, Arch::Amd64).pack();
    let digest = sha256(&content);
    let archive = files.put(NAME, &content);
    for program in ["etcd", "etcdctl", "etcdutl"] {
        files.put(&format!("{VERSION}/{program}"), format!("\0text{VERSION}text").as_bytes());
    }
    let server = Server::of(vec![
        (format!("/{NAME}"), content.clone()),
        ("/SHA256SUMS".to_owned(), format!("{digest}  {NAME}\n").into_bytes()),
        (format!("/both/{VERSION}"), content),
        (format!("/both/{NEWER}"), Archive::release(NEWER, Arch::Amd64).pack()),
    ]);
    for source in [
        url(server.url(TEMPLATE)),
        url(server.url(&format!("/{NAME}"))),
        url_with(server.url(TEMPLATE), &digest),
        url_with(server.url("/both/{version}"), &digest),
        url(format!("file://{}{TEMPLATE}", files.file("").display())),
        archive_at(&archive),
        archive_at(&files.file("")),
        Source::Binaries(files.file("{version}")),
        Source::Binaries(files.file(VERSION)),
    ] {
        let controller = Controller::new();
        for cache in ["empty", "filled"] {
            assert_eq!(has(&controller, &source, NEWER), Some(false), "{source:?}, {cache} cache");
            assert_eq!(has(&controller, &source, VERSION), Some(true), "{source:?}, {cache} cache");
            controller.obtain(&source).unwrap();
        }
    }
}

#[test]
fn a_source_that_fails_does_not_count_as_lacking_a_version() {
    let controller = Controller::without_retries();
    for (status, expected) in [(404, Some(false)), (403, Some(false)), (401, None), (429, None), (503, None)] {
        let server = Server::start(move |_| Answer::status(status));
        assert_eq!(has(&controller, &url(server.url(TEMPLATE)), VERSION), expected, "{status}");
    }
    controller.put(NAME, b"damaged");
    assert_eq!(has(&controller, &archive_at(&controller.file("")), VERSION), None);
}
