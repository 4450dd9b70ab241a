//! Release archives from a mirror, a file and a folder.

use crate::adoption::edit;
use crate::fixture::{release_url, releases};
use crate::members::Members;
use crate::site::{Inventory, Site, assert_same_files, shell};
use sha2::{Digest as _, Sha256};
use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};
use std::thread;

/// A list of releases as GitHub's API has it.
const LIST: &str = r#"[{"tag_name": "v3.8.0-rc.0", "prerelease": true}, {"tag_name": "v3.7.9", "prerelease": false}]"#;

/// Serves the release archives and [`LIST`] over HTTP. Returns its address and the list of requested paths.
fn mirror() -> (String, Arc<Mutex<Vec<String>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let asked = Arc::new(Mutex::new(Vec::new()));
    let (folder, log) = (releases(), asked.clone());
    thread::spawn(move || {
        for stream in listener.incoming() {
            let Ok(mut stream) = stream else { continue };
            let lines = BufReader::new(stream.try_clone().unwrap()).lines();
            let lines: Vec<_> = lines.map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
            let path = lines.first().and_then(|line| line.split(' ').nth(1)).unwrap_or_default().to_owned();
            let file = if path == "/list" {
                Some(LIST.into())
            } else {
                (!path.contains("..")).then(|| fs::read(folder.join(path.trim_start_matches('/'))).ok()).flatten()
            };
            log.lock().unwrap().push(path);
            let (status, body) = file.map_or(("404 Not Found", Vec::new()), |body| ("200 OK", body));
            let head = format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n", body.len());
            // The client may close the connection early.
            let _ = stream.write_all(head.as_bytes()).and_then(|()| stream.write_all(&body));
        }
    });
    (address, asked)
}

pub fn a_release_is_downloaded_over_http_and_a_wrong_one_is_refused() {
    let site = Site::up_with(1, "3.5.16");
    let (address, asked) = mirror();
    let archive = releases().join("v3.5.16");
    let archive = fs::read_dir(archive).unwrap().map(|entry| entry.unwrap().path());
    let archive = archive.into_iter().find(|path| path.extension().is_some_and(|end| end == "gz")).unwrap();
    let digest = data_encoding::HEXLOWER.encode(&Sha256::digest(fs::read(&archive).unwrap()));
    let arch = archive.to_str().unwrap().rsplit_once('-').unwrap().1.trim_end_matches(".tar.gz").to_owned();

    let mut inventory = site.inventory(1..=1);
    let url = format!("http://{address}/v{{version}}/etcd-v{{version}}-linux-{{arch}}.tar.gz");
    let with = |digest: &str| format!("{{ url: \"{url}\", sha256: {{ {arch}: {digest} }} }}");
    let before = site.manifest(1);
    let wrong = "0".repeat(64);
    for (release, version, words) in [
        (with(&wrong), "3.5.16", [digest.as_str(), wrong.as_str()]),
        (format!("{{ url: \"{url}\" }}"), "3.5.17", ["/v3.5.17/", "404"]),
        (format!("{{ url: \"{}\" }}", url.replace("v{version}/", "")), "3.5.16", ["/SHA256SUMS", "404"]),
        (
            format!("{{ archive: {} }}", site.path("nothing.tar.gz").display()),
            "3.5.16",
            ["nothing.tar.gz", "fetch_release"],
        ),
    ] {
        inventory.version = version.to_owned();
        inventory.release = release;
        site.write(&inventory);
        site.run("deploy").exits(2).says(&words).says(&["fetch_release: failed"]);
        assert_same_files(&before, &site.manifest(1));
    }
    // A local archive that is incomplete.
    let whole = fs::read(&archive).unwrap();
    fs::write(site.path("cut.tar.gz"), &whole[..whole.len() / 2]).unwrap();
    inventory.version = "3.5.16".to_owned();
    inventory.release = format!("{{ archive: {} }}", site.path("cut.tar.gz").display());
    site.write(&inventory);
    site.run("deploy").exits(2).says(&["cut.tar.gz"]);
    assert_same_files(&before, &site.manifest(1));

    inventory.release = with(&digest);
    site.write(&inventory);
    asked.lock().unwrap().clear();
    site.run("deploy").exits(0).is_healthy(1);
    Members::of(&site, 1).assert_healthy();
    let name = archive.file_name().unwrap().to_str().unwrap();
    assert_eq!(*asked.lock().unwrap(), [format!("/v3.5.16/{name}")]);
    // The archive is now in the cache.
    site.run("deploy").exits(0).says(&["lab is up to date"]);
    assert_eq!(asked.lock().unwrap().len(), 1);

    inventory.release = format!("{{ url: \"{url}\" }}");
    site.write(&inventory);
    let ran = site.run(&format!("upgrade --release-list http://{address}/list")).exits(0);
    let way = "\n3.7.9    3.5.37, 3.6.18  ";
    for words in ["lab runs etcd 3.5.16, which has known defects:", "\n3.5.37   -  ", way] {
        assert!(ran.stdout.contains(words), "{}", ran.stdout);
    }

    // `--release` overrides the inventory, and accepts a folder.
    inventory.release = with(&wrong);
    site.write(&inventory);
    let folder = archive.parent().unwrap().display().to_string();
    site.run(&format!("deploy --release {folder}")).exits(0).says(&["lab is up to date"]);
}

/// Makes a mirror that lacks the newest releases, and returns its URL. Plans run no program, so the programs are empty.
fn old_mirror(site: &Site) -> String {
    let script = "set -e; for version in 3.5.33 3.6.14 3.7.1; do for arch in amd64 arm64; do
        top=etcd-v$version-linux-$arch; mkdir -p $top old/v$version; touch $top/etcd $top/etcdctl $top/etcdutl; chmod +x $top/*
        tar -czf old/v$version/$top.tar.gz $top; done; done";
    shell(&site.path(""), script);
    release_url(&site.path("old"))
}

pub fn a_mirror_without_the_newest_release_is_refused_until_another_is_named() {
    let site = Site::up_with(1, "3.4.23");
    let mirror = old_mirror(&site);
    let run = |words: &str| site.run(&format!("{words} --release {mirror}"));

    edit(&site, "  version: 3.4.23\n", "");
    run("deploy").exits(2).says(&["3.6.18", "`etcd.version`"]).never_says(&["3.6.14"]);
    site.write(&Inventory { version: "3.6.14".to_owned(), ..site.inventory(1..=1) });
    run("plan").exits(0).says(&["unpack etcd 3.6.14"]);

    site.write(&site.inventory(1..=1));
    site.run("deploy").exits(0);
    let pid = site.pid(1);
    run("upgrade 3.7.1").exits(2).says(&["3.5.37", "`--via"]);
    run("upgrade 3.7.1 --dry-run --via 3.5.33 --via 3.6.14").exits(0);
    assert_eq!(site.pid(1), pid);
}
