//! Archives from web servers, some of which are slow, faulty or unreachable.

use common::testing::in_time;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use std::{fs, thread};

use common::error::Explain as _;
use release::{Arch, Network, published};
use semver::Version;

use super::fake::{Archive, files, sha256};
use super::server::{Answer, Request, Server};
use super::{Controller, NAME, VERSION, assert_complete, exit, message, url, url_with};

pub(super) const TEMPLATE: &str = "/v{version}/etcd-v{version}-linux-{arch}.tar.gz";
pub(super) const TARGET: &str = "/v3.5.16/etcd-v3.5.16-linux-amd64.tar.gz";
pub(super) const SUMS: &str = "/v3.5.16/SHA256SUMS";

pub(super) fn release() -> Vec<u8> {
    Archive::release(VERSION, Arch::Amd64).pack()
}

pub(super) fn sums(content: &[u8]) -> Vec<u8> {
    format!("{}  other.tar.gz\n{}  {NAME}\n", sha256(b"other"), sha256(content)).into_bytes()
}

pub(super) fn mirror(content: &[u8]) -> Server {
    Server::of(vec![(TARGET.to_owned(), content.to_vec()), (SUMS.to_owned(), sums(content))])
}

/// Serves the correct digests. `answer` responds to requests for the archive; it gets their number, starting at 0.
fn faulty(content: &[u8], answer: impl Fn(&Request, &[u8], usize) -> Answer + Send + Sync + 'static) -> Server {
    let content = content.to_vec();
    let count = AtomicUsize::new(0);
    Server::start(move |request| match request.target.as_str() {
        SUMS => Answer::whole(&sums(&content)),
        TARGET => answer(request, &content, count.fetch_add(1, Ordering::SeqCst)),
        _ => Answer::status(404),
    })
}

#[test]
fn downloads_an_archive_only_once() {
    let content = release();
    let controller = Controller::new();
    let server = mirror(&content);
    let source = url(server.url(TEMPLATE));
    let archive = controller.obtain(&source).unwrap();
    assert_complete(&archive, &content);
    assert_eq!(server.targets(), [SUMS, TARGET]);
    assert_eq!(archive.path, controller.cache().join("releases").join(sha256(&content)).join(NAME));

    let told = controller.reported();
    let download: Vec<_> = told.iter().filter(|(m, ..)| m.starts_with("downloading")).collect();
    let size = content.len() as u64;
    assert!(download.is_sorted_by_key(|(_, done, _)| *done));
    assert!(download.iter().all(|(_, _, total)| *total == Some(size)));
    assert_eq!(download.last().unwrap().1, size);

    assert_eq!(controller.obtain(&source).unwrap(), archive);
    assert_eq!(controller.reported(), [], "nothing to do");
    assert_eq!(server.targets().len(), 2);
    drop(server);
    assert_eq!(controller.obtain(&source).unwrap(), archive);

    // The run does not wait for another one that holds the lock.
    let lock = format!("partial/{}.lock", archive.sha256);
    let lock = fs::File::open(controller.cache().join(lock)).unwrap();
    lock.lock().unwrap();
    thread::scope(|scope| {
        scope.spawn(|| {
            thread::sleep(Duration::from_millis(200));
            lock.unlock().unwrap();
        });
        assert_eq!(controller.obtain(&source).unwrap(), archive);
    });
    assert_eq!(controller.reported(), []);
}

#[test]
fn a_digest_in_the_inventory_replaces_the_published_one() {
    let content = release();
    let controller = Controller::new();
    let server = Server::of(vec![("/e.tgz".to_owned(), content.clone())]);
    let source = url_with(server.url("/e.tgz"), &sha256(&content).to_uppercase());
    assert_complete(&controller.obtain(&source).unwrap(), &content);
    assert_eq!(server.targets(), ["/e.tgz"]);

    // An archive in the cache is not downloaded again from another URL.
    let other = mirror(&content);
    assert_complete(&controller.obtain(&url(other.url(TEMPLATE))).unwrap(), &content);
    assert_eq!(other.targets(), [SUMS]);
}

#[test]
fn a_renamed_archive_is_found_in_the_digests_by_its_official_name() {
    let content = release();
    let controller = Controller::new();
    let crlf = format!("{} *{NAME}\r\n", sha256(&content)).into_bytes();
    let server =
        Server::of(vec![("/e.tgz?token=t".to_owned(), content.clone()), ("/SHA256SUMS?token=t".to_owned(), crlf)]);
    assert_complete(&controller.obtain(&url(server.url("/e.tgz?token=t"))).unwrap(), &content);
}

#[test]
fn the_next_run_resumes_a_download() {
    let content = release();
    let half = content.len() / 2;
    let controller = Controller::without_retries();
    let server = faulty(&content, move |request, content, count| {
        let answer = Answer::file(request, content);
        if count == 0 { answer.cut(half) } else { answer }
    });
    let source = url(server.url(TEMPLATE));
    let error = controller.obtain(&source).unwrap_err();
    assert_eq!(exit(&error), "Failed");
    assert!(error.hint().unwrap().contains("--release"));
    assert!(message(error).contains(&format!("failed to fetch `{}`", server.url(TARGET))));
    let part = format!("partial/{}.part", sha256(&content));
    assert_eq!(files(&controller.cache()), [part.as_str()]);

    let before = server.sent();
    assert_complete(&controller.obtain(&source).unwrap(), &content);
    let rest = content.len() - half + sums(&content).len();
    assert_eq!(server.sent() - before, rest as u64);
    let range = format!("bytes={half}-");
    assert_eq!(server.log().last().unwrap().header("range"), Some(range.as_str()));
    assert_eq!(controller.reported().iter().find(|t| t.0.starts_with("downloading")).unwrap().1, half as u64);
    assert!(files(&controller.cache().join("partial")).is_empty());
}

#[test]
fn retries_after_temporary_failures() {
    let content = release();
    for (name, server) in [
        (
            "three cut responses",
            faulty(&content, |request, content, count| {
                let answer = Answer::file(request, content);
                if count < 3 { answer.cut(100_000) } else { answer }
            }),
        ),
        (
            "unavailable at first",
            faulty(&content, |request, content, count| match count {
                0 => Answer::status(503),
                1 => Answer::status(500),
                _ => Answer::file(request, content),
            }),
        ),
        (
            "no support for ranges",
            faulty(&content, |_, content, count| {
                let answer = Answer::whole(content);
                if count == 0 { answer.cut(100_000) } else { answer }
            }),
        ),
        (
            "another range, twice",
            faulty(&content, |request, content, count| match count {
                0 | 2 => Answer::whole(content).cut(100_000),
                1 | 3 => Answer { status: 206, ..Answer::whole(b"other") }.header("content-range", "bytes 5-9/10"),
                _ => Answer::file(request, content),
            }),
        ),
    ] {
        let controller = Controller::new();
        let archive = controller.obtain(&url(server.url(TEMPLATE)));
        assert_complete(&archive.unwrap_or_else(|error| panic!("{name}: {error}")), &content);
    }
}

#[test]
fn downloads_again_if_the_partial_file_does_not_fit() {
    let content = release();
    let mut longer = content.clone();
    longer.extend(b"more");
    for (part, requests) in [
        // Other content, a file that is too long, and a complete one.
        (vec![7; 50_000], 2),
        (longer, 2),
        (content.clone(), 0),
    ] {
        let controller = Controller::new();
        let server = mirror(&content);
        fs::create_dir_all(controller.cache().join("partial")).unwrap();
        let path = controller.cache().join(format!("partial/{}.part", sha256(&content)));
        fs::write(path, &part).unwrap();
        assert_complete(&controller.obtain(&url(server.url(TEMPLATE))).unwrap(), &content);
        assert_eq!(server.targets().iter().filter(|t| *t == TARGET).count(), requests);
    }
}

#[test]
fn rejects_and_deletes_an_archive_with_a_wrong_digest() {
    let content = release();
    let cut = &content[..100_000];
    let wrong = Archive::release("3.5.30", Arch::Amd64).pack();
    for (served, promised, verdict) in [
        (&wrong[..], sha256(&content), "but `http://ADDRESS/v3.5.16/SHA256SUMS` says"),
        (cut, sha256(&content), "is cut short"),
        // The published digest is that of an invalid archive.
        (cut, sha256(cut), "is cut short"),
        (&wrong, sha256(&wrong), "holds `etcd-v3.5.30-linux-amd64` instead of"),
    ] {
        let controller = Controller::new();
        let sums = format!("{promised}  {NAME}\n").into_bytes();
        let server = Server::of(vec![(TARGET.to_owned(), served.to_vec()), (SUMS.to_owned(), sums)]);
        let error = controller.obtain(&url(server.url(TEMPLATE))).unwrap_err();
        assert_eq!(exit(&error), "Usage");
        assert_eq!(server.targets(), [SUMS, TARGET], "no retries");
        let message = message(error);
        let verdict = verdict.replace("ADDRESS", &server.address().to_string());
        assert!(message.contains(&verdict), "{message}");
        assert!(message.contains(&server.url(TARGET)), "{message}");
        assert_eq!(files(&controller.cache()), [""; 0], "{message}");
    }
    let controller = Controller::new();
    let server = mirror(&content);
    let error = controller.obtain(&url_with(server.url(TEMPLATE), &sha256(b"x"))).unwrap_err();
    assert!(message(error).contains("but the inventory says"));
}

#[test]
fn errors_name_url_and_status() {
    let content = release();
    let no_sums = faulty(&content, |_, _, _| Answer::status(404));
    let other_sums = Server::of(vec![(SUMS.to_owned(), b"junk\n".to_vec())]);
    let empty = Server::of(Vec::new());
    let locked = Server::start(|_| Answer::status(403));
    let down = Server::start(|_| Answer::status(503));
    let huge = faulty(&content, |_, _, _| Answer::whole(b"x").header("content-length", 1u64 << 30));
    for (server, requests, status, verdict) in [
        (&no_sums, 2, "Usage", format!("`{}` answered with HTTP status 404", no_sums.url(TARGET))),
        (&other_sums, 1, "Usage", format!("has no digest of `{NAME}`")),
        (&empty, 1, "Usage", format!("`{}` answered with HTTP status 404", empty.url(SUMS))),
        (&locked, 1, "Usage", format!("`{}` answered with HTTP status 403", locked.url(SUMS))),
        (&down, 4, "Failed", format!("`{}` answered with HTTP status 503", down.url(SUMS))),
        (&huge, 2, "Usage", "is larger than 536870912 bytes".to_owned()),
    ] {
        let error = Controller::new().obtain(&url(server.url(TEMPLATE))).unwrap_err();
        assert_eq!(exit(&error), status, "{error}");
        assert!(error.hint().is_some() || verdict.contains("larger"));
        let message = message(error);
        assert!(message.contains(&verdict), "{message}\nis not\n{verdict}");
        assert_eq!(server.targets().len(), requests, "{message}");
    }
}

#[test]
fn times_out_if_the_server_does_not_respond() {
    let content = release();
    let mut controller = Controller::without_retries();
    controller.network.io_timeout = Duration::from_millis(300);
    let stalled =
        faulty(&content, |request, content, _| Answer { stall: Some(100_000), ..Answer::file(request, content) });
    let start = Instant::now();
    let error = controller.obtain(&url(stalled.url(TEMPLATE))).unwrap_err();
    assert_eq!(exit(&error), "Failed");
    assert!(message(error).ends_with(": the connection timed out"));
    in_time(start.elapsed(), 4);

    let gone = stalled.url(TEMPLATE);
    drop(stalled);
    let error = controller.obtain(&url(gone)).unwrap_err();
    assert_eq!(exit(&error), "Failed");
    assert!(message(error).contains("Connection refused"));

    let error = controller.obtain(&url(format!("http://no-such-host.invalid{TEMPLATE}"))).unwrap_err();
    assert_eq!(exit(&error), "Failed");
    assert!(message(error).contains("failed to fetch `http://no-such-host.invalid/v3.5.16/SHA256SUMS`: "));
}

#[test]
fn concurrent_runs_download_an_archive_once() {
    let content = release();
    let controller = Controller::new();
    let server = Arc::new(faulty(&content, |request, content, _| {
        thread::sleep(Duration::from_millis(200));
        Answer::file(request, content)
    }));
    let source = url(server.url(TEMPLATE));
    thread::scope(|scope| {
        let runs: Vec<_> = (0..4).map(|_| scope.spawn(|| controller.obtain(&source).unwrap())).collect();
        for run in runs {
            assert_complete(&run.join().unwrap(), &content);
        }
    });
    assert_eq!(server.targets().iter().filter(|target| *target == TARGET).count(), 1);
}

#[test]
fn repairs_a_damaged_cache() {
    let content = release();
    let controller = Controller::new();
    let server = mirror(&content);
    let source = url(server.url(TEMPLATE));
    let archive = controller.obtain(&source).unwrap();
    let record = archive.path.with_file_name("etcd-v3.5.16-linux-amd64.json");

    // Without its record, the archive is checked again, but not downloaded.
    fs::remove_file(&record).unwrap();
    assert_eq!(controller.obtain(&source).unwrap(), archive);
    assert_eq!(server.targets().len(), 2);
    assert!(record.exists());

    // A damaged archive is downloaded again.
    fs::write(&archive.path, &content[..100_000]).unwrap();
    assert_complete(&controller.obtain(&source).unwrap(), &content);
    assert_eq!(server.targets().len(), 4);
}

#[test]
fn passwords_appear_neither_in_errors_nor_in_the_cache() {
    let content = release();
    let controller = Controller::new();
    let server = Server::start({
        let content = content.clone();
        move |request| match request.target.as_str() {
            _ if request.header("authorization") != Some("Basic bWU6czNjcmV0") => Answer::status(401),
            SUMS => Answer::whole(&sums(&content)),
            TARGET => Answer::file(request, &content),
            _ => Answer::status(404),
        }
    });
    let base = format!("http://me:s3cret@{}", server.address());
    assert_complete(&controller.obtain(&url(format!("{base}{TEMPLATE}"))).unwrap(), &content);
    for file in files(&controller.cache()) {
        let kept = fs::read(controller.cache().join(&file)).unwrap();
        assert!(!kept.windows(6).any(|bytes| bytes == b"s3cret"), "{file}");
    }
    let error = Controller::new().obtain(&url(format!("{base}/no/{{version}}.tgz"))).unwrap_err();
    let message = message(error);
    assert!(message.contains("status 404") && !message.contains("s3cret"), "{message}");
}

#[test]
fn rejects_an_untrusted_certificate() {
    let rcgen::CertifiedKey { cert, signing_key } =
        rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let provider = common::tls::crypto_provider();
    let key = rustls::pki_types::PrivateKeyDer::try_from(signing_key.serialize_der()).unwrap();
    let config = rustls::ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![cert.der().clone()], key)
        .unwrap();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let server = thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let mut tls = rustls::ServerConnection::new(Arc::new(config)).unwrap();
        while tls.is_handshaking() && tls.complete_io(&mut stream).is_ok() {}
    });
    let error = Controller::new().obtain(&url(format!("https://localhost:{port}{TEMPLATE}"))).unwrap_err();
    assert_eq!(exit(&error), "Failed");
    assert!(error.hint().unwrap().contains("SSL_CERT_FILE"));
    let message = message(error);
    assert!(message.to_lowercase().contains("certificate"), "{message}");
    server.join().unwrap();
}

#[test]
fn the_list_of_releases_is_fetched() {
    let server = Server::of(vec![
        ("/list".to_owned(), br#"[{"tag_name": "v3.7.4"}, {"tag_name": "v3.8.0-rc.0"}]"#.to_vec()),
        ("/page".to_owned(), b"<html>Sign in</html>".to_vec()),
    ]);
    let network = Network::default();
    assert_eq!(published(&network, &server.url("/list")).unwrap(), [Version::new(3, 7, 4)]);
    for (path, want) in
        [("/page", "/page` is no list of releases in the format of GitHub's API"), ("/x", "HTTP status 404")]
    {
        let error = published(&network, &server.url(path)).unwrap_err();
        assert!(common::error::line(&error).contains(want), "{error}");
    }
}
