//! The controller and the members' script against a mock of S3, for the answers that the real servers of the lab do not give.

use super::{Desk, UNREACHABLE};
use crate::servers::http::{Answer, Request, Server};
use common::testing::installed;
use common::testing::{SHELLS, run_in, shells};
use model::inventory::Place;
use operations::files::load_inventory;
use serde_json::json;
use sha2::{Digest as _, Sha256};
use std::collections::BTreeSet;
use std::sync::Mutex;
use time::format_description::well_known::Rfc3339;

const SNAPSHOT: &[u8] = include_bytes!("../../../crates/etcd/src/snapshot/etcd-3.5.16.db");
const KEYS: &str = "credentials: { file: keys }, member_credentials: { file: keys }";

fn error(status: u16, code: &str) -> Answer {
    let body = format!("<Error><Code>{code}</Code><Message>hunter2</Message></Error>").into();
    Answer { body, ..Answer::status(status) }
}

/// The time of a backup, and its name without an ending. The first one is the oldest.
fn backup(number: usize) -> (String, String) {
    let time = time::macros::datetime!(2025-01-01 0:00 UTC) + time::Duration::hours(number as i64);
    let time = time.format(&Rfc3339).unwrap();
    let name = format!("prod-{}", time.replace(['-', ':'], ""));
    (time, name)
}

/// A bucket with so many backups, each with `keys(number)` keys. Its listings have the namespace of Google's server.
fn bucket(count: usize, keys: impl Fn(usize) -> u64) -> impl Fn(&Request) -> Answer {
    let (names, digest): (Vec<_>, _) =
        ((0..count).map(backup).collect(), data_encoding::HEXLOWER.encode(&Sha256::digest(SNAPSHOT)));
    move |request| {
        let Some((_, query)) = request.target.split_once('?') else {
            let number = names.partition_point(|(_, name)| format!("/b/{name}/") < request.target);
            let (time, name) = &names[number];
            let manifest = json!({ "file": format!("{name}.db"), "cluster": "prod", "cluster_id": "1", "member": "a", "taken": time,
                "size": SNAPSHOT.len(), "sha256": digest, "revision": number + 1, "keys": keys(number) });
            return if request.target.ends_with(".db") {
                Answer::whole(SNAPSHOT)
            } else {
                Answer::whole(manifest.to_string().as_bytes())
            };
        };
        let token = query.split('&').find_map(|pair| pair.strip_prefix("continuation-token="));
        let from: usize = token.map_or(0, |token| token.parse().unwrap());
        let mut xml = r#"<ListBucketResult xmlns="http://doc.s3.amazonaws.com/2006-03-01">"#.to_owned();
        for (time, name) in names.iter().skip(from).take(500) {
            for (end, size) in [("db", SNAPSHOT.len()), ("db.sha256", 64), ("json", 300)] {
                xml += &format!(
                    "<Contents><Key>{name}.{end}</Key><Size>{size}</Size><LastModified>{time}</LastModified></Contents>"
                );
            }
        }
        if from + 500 < names.len() {
            xml += &format!("<NextContinuationToken>{}</NextContinuationToken>", from + 500);
        }
        Answer::whole((xml + "</ListBucketResult>").as_bytes())
    }
}

/// A folder with an inventory whose target is the server, with these further keys.
fn desk(server: &Server, keys: &str) -> Desk {
    let desk = Desk::new();
    desk.write("keys", "AWS_ACCESS_KEY_ID=of-file\nAWS_SECRET_ACCESS_KEY=hunter2\n");
    let target = format!("{{ to: 's3://b', endpoint: '{}', part_size: 5Mi, {keys} }}", server.url(""));
    desk.write("prod.yaml", &format!("{UNREACHABLE}backup: {{ targets: [{target}] }}\n"));
    desk
}

/// The access key and the region for which a request is signed.
fn signer(request: &Request) -> (&str, &str) {
    let scope = request.header("authorization").unwrap().split_once("Credential=").unwrap().1;
    (scope.split('/').next().unwrap(), scope.split('/').nth(2).unwrap())
}

#[test]
fn latest_takes_a_few_requests_among_ten_thousand_backups() {
    for (wiped_from, most) in [(usize::MAX, 18), (3_333, 33)] {
        let server = Server::start(bucket(10_000, move |number| if number < wiped_from { 500 } else { 5 }));
        let said = desk(&server, KEYS).run("backup get latest key2");
        assert_eq!((said.status, said.stdout.as_str()), (0, "value 2"), "{said:?}");
        assert!(said.stderr.contains(&format!("reading s3://b/{}.db", backup(9_999).1)), "{said:?}");
        assert_eq!(said.stderr.contains(&backup(3_332).1), wiped_from == 3_333, "{said:?}");
        let (listings, others): (Vec<_>, Vec<_>) =
            server.targets().into_iter().partition(|target| target.contains('?'));
        assert!(listings.len() == 20 && others.len() <= most, "{} {others:?}", listings.len());
    }
}

/// Fails each request the first time, with each of these answers in turn.
fn failing_once(answer: impl Fn(&Request) -> Answer) -> impl Fn(&Request) -> Answer {
    let seen = Mutex::new(BTreeSet::new());
    move |request| {
        let mut seen = seen.lock().unwrap();
        match (seen.insert((request.method.clone(), request.target.clone())), seen.len() % 3) {
            (false, _) => answer(request),
            _ if request.target.contains("?uploadId") => error(200, "InternalError"),
            (_, 0) => error(400, "RequestTimeout"),
            _ => error(503, "SlowDown"),
        }
    }
}

#[test]
fn a_failed_request_is_repeated_and_an_archived_manifest_hides_nothing() {
    let whole = bucket(3, |_| 5);
    let server = Server::start(failing_once(move |request| {
        if request.target.starts_with(&format!("/b/{}", backup(0).1)) {
            error(403, "InvalidObjectState")
        } else {
            whole(request)
        }
    }));
    let desk = desk(&server, KEYS);
    let said = desk.run("backup list");
    assert_eq!((said.status, said.stdout.matches("5 keys").count()), (0, 2), "{said:?}");
    assert!(said.stderr.contains("InvalidObjectState") && said.stdout.contains("no readable manifest"), "{said:?}");
    assert_eq!(desk.run("backup get latest key2").stdout, "value 2");
    let archived = desk.run(&format!("backup get {}.db key2", backup(0).1));
    assert!(archived.stderr.contains("the file is archived") && !archived.stderr.contains("hunter2"), "{archived:?}");
}

#[test]
fn odd_servers_are_understood_or_refused() {
    let whole = bucket(1, |_| 5);
    let without_regions_and_lengths = Server::start(move |request| match signer(request).1 {
        "us-east-1" => whole(request).header("content-length", ""),
        _ => error(400, "InvalidRegionName"),
    });
    let said =
        desk(&without_regions_and_lengths, KEYS).run_with("backup get latest key2", &[("AWS_REGION", "eu-west-1")]);
    assert_eq!(said.stdout, "value 2", "{said:?}");
    for page in ["<html>Log in</html>", "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>"] {
        let server = Server::start(|_| Answer::whole(page.as_bytes()));
        let said = desk(&server, KEYS).run("backup list");
        assert!(said.status == 1 && said.stderr.contains("not one of S3"), "{said:?}");
    }
}

#[test]
fn a_member_does_not_count_a_file_that_it_could_not_read() {
    if !installed("curl") {
        return;
    }
    let server = Server::start(uploads);
    let desk = desk(&server, KEYS);
    std::fs::create_dir_all(desk.path("file/which-is-a-folder")).unwrap();
    assert!(upload_as_member(&desk, "sh", "").unwrap_err().contains("could not be read"));
}

#[test]
fn profiles_and_regions_follow_the_conventions_of_aws() {
    let server = Server::start(bucket(0, |_| 0));
    for (keys, variables, want) in [
        ("", &[][..], ("of-default", "eu-west-1")),
        ("", &[("AWS_PROFILE", "work")], ("of-process", "us-east-1")),
        (
            "",
            &[("AWS_PROFILE", "work"), ("AWS_ACCESS_KEY_ID", "k"), ("AWS_SECRET_ACCESS_KEY", "s")],
            ("k", "us-east-1"),
        ),
        ("credentials: { profile: work }", &[("AWS_DEFAULT_REGION", "a")], ("of-process", "a")),
        (
            "credentials: { file: ~/.aws/credentials }",
            &[("AWS_REGION", "b"), ("AWS_DEFAULT_REGION", "a")],
            ("of-default", "b"),
        ),
        (
            "region: c, credentials: { file: ~/.aws/credentials }",
            &[("AWS_PROFILE", "first"), ("AWS_REGION", "b")],
            ("of-first", "c"),
        ),
    ] {
        let desk = desk(&server, keys);
        std::fs::create_dir(desk.path("../.aws")).unwrap();
        let profile = |name| format!("[{name}]\naws_access_key_id = of-{name}\naws_secret_access_key = s\n");
        desk.write("../.aws/credentials", &["first", "default"].map(profile).concat());
        let process = r#"echo '{"Version": 1, "AccessKeyId": "of-process", "SecretAccessKey": "s"}'"#;
        desk.write(
            "../.aws/config",
            &format!("[default]\nregion = eu-west-1\n[profile work]\ncredential_process = {process}\n"),
        );
        let said = desk.run_with("backup list", variables);
        assert_eq!((said.status, signer(server.log().last().unwrap())), (0, want), "{keys} {variables:?} {said:?}");
    }
}

/// Answers uploads as `rclone serve s3` does, with another root element and no namespace.
fn uploads(request: &Request) -> Answer {
    let body = match (&*request.method, request.target.contains("uploads")) {
        ("POST", true) => "<InitiateMultipartUpload><UploadId>a+b/c=</UploadId></InitiateMultipartUpload>",
        ("POST", false) => "<CompleteMultipartUploadResult><ETag>whole</ETag></CompleteMultipartUploadResult>",
        _ => "",
    };
    Answer::whole(body.as_bytes()).header("ETag", format!("\"{}\"", request.body.len()))
}

/// Refuses a checksum or a header of S3 that is not signed, as AWS does.
fn with_signed_headers(answer: impl Fn(&Request) -> Answer) -> impl Fn(&Request) -> Answer {
    move |request| {
        let signed = request.header("authorization").unwrap().split_once("SignedHeaders=").unwrap().1;
        let mut names = request.headers.keys().filter(|name| *name == "content-md5" || name.starts_with("x-amz-"));
        if names.all(|name| signed.split([';', ',']).any(|own| own == name)) {
            answer(request)
        } else {
            error(403, "AccessDenied")
        }
    }
}

fn in_ireland(answer: impl Fn(&Request) -> Answer) -> impl Fn(&Request) -> Answer {
    move |request| match signer(request).1 {
        "eu-west-1" => answer(request),
        _ => error(301, "PermanentRedirect").header("x-amz-bucket-region", "eu-west-1"),
    }
}

/// Uploads the file `file` as a member does. Returns why that fails.
fn upload_as_member(desk: &Desk, shell: &str, variables: &str) -> Result<(), String> {
    let mut inventory = load_inventory(&desk.path("prod.yaml")).unwrap();
    // Only a job with a schedule of the user's copies to targets.
    inventory.backup.is_default_job = false;
    let files = hosts::fleet::load_backup_job(&inventory.backup).unwrap().files(&inventory, &inventory.hosts[0]);
    files.iter().for_each(|(name, text)| desk.write(name, text));
    let functions = files["run.sh"].split_once("\ncase ${1:-} in").unwrap().0;
    let on_host = functions.lines().find(|line| line.starts_with("JOB=")).unwrap();
    let functions = functions.replacen(on_host, &format!("JOB='{}'", desk.path("").display()), 1);
    let text = format!("{functions}\nexport no_proxy=127.0.0.1 {variables}; at_target 1 put f \"$JOB/file\"");
    let ran = run_in(shell, &text, b"", None);
    if ran.status == 0 { Ok(()) } else { Err(ran.stderr) }
}

#[test]
fn an_upload_repeats_only_the_request_that_failed() {
    if !installed("curl") {
        return;
    }
    let bytes: Vec<u8> = (0..(10 << 20) + 7).map(|at: u32| (at % 251) as u8).collect();
    let upload = |shell: Option<&str>| {
        let server = Server::start(with_signed_headers(in_ireland(failing_once(uploads))));
        let desk = desk(&server, KEYS);
        std::fs::write(desk.path("file"), &bytes).unwrap();
        if let Some(shell) = shell {
            assert_eq!(upload_as_member(&desk, shell, ""), Ok(()), "{shell}");
        } else {
            let target = load_inventory(&desk.path("prod.yaml")).unwrap().backup.targets.remove(0);
            let Place::S3(settings) = target.place else { panic!("{target:?}") };
            let bucket = storage::Bucket::new(&settings, tokio::sync::mpsc::unbounded_channel().0).unwrap();
            tokio::runtime::Runtime::new().unwrap().block_on(bucket.put("f", &desk.path("file"), &drop)).unwrap();
        }
        let log = server.log();
        let parts: Vec<&Request> = log.iter().filter(|request| request.method == "PUT").collect();
        assert_eq!(parts.len(), 6, "{shell:?} {:?}", server.targets());
        assert!(parts.iter().skip(1).step_by(2).flat_map(|part| &part.body).eq(&bytes), "{shell:?}");
        assert!(
            parts
                .iter()
                .all(|part| part.target.ends_with("uploadId=a%2Bb%2Fc%3D") && part.header("content-md5").is_some())
        );
        let ends: Vec<&Request> = log.iter().filter(|request| request.target.contains("?uploadId")).collect();
        assert_eq!(
            (ends.len(), String::from_utf8_lossy(&ends[1].body).matches("5242880").count()),
            (2, 2),
            "{shell:?}"
        );
    };
    std::thread::scope(|scope| {
        for shell in shells(&SHELLS).into_iter().map(Some).chain([None]) {
            scope.spawn(move || upload(shell));
        }
    });
}

#[test]
fn a_refusal_names_its_code_or_the_right_region() {
    if !installed("curl") {
        return;
    }
    let moved = Server::start(in_ireland(uploads));
    let expired = Server::start(|_| error(400, "ExpiredToken"));
    for (server, want, hint) in [
        (moved, "the bucket is in the region", "`region` to `eu-west-1`"),
        (expired, "400 ExpiredToken", "new credentials"),
    ] {
        let desk = desk(&server, &format!("region: us-west-2, {KEYS}"));
        desk.write("file", "data");
        let (said, of_member) = (desk.run("backup list"), upload_as_member(&desk, "sh", "").unwrap_err());
        assert!(said.status == 1 && said.stderr.contains(want) && said.stderr.contains(hint), "{said:?}");
        assert!(of_member.contains(want) && !format!("{said:?} {of_member}").contains("hunter2"), "{of_member}");
    }
}

#[test]
fn an_instance_role_is_used_only_if_the_inventory_asks_for_it() {
    if !installed("curl") {
        return;
    }
    let metadata = Server::start(|request| {
        match (request.target.rsplit('/').next(), request.header("x-aws-ec2-metadata-token")) {
            (Some("token"), _) if request.method == "PUT" => Answer::whole(b"session"),
            (Some(""), Some("session")) => Answer::whole(b"backups"),
            (Some("backups"), Some("session")) => {
                let role = json!({ "AccessKeyId": "of-role", "SecretAccessKey": "s", "Token": "t/+=", "Expiration": "2999-01-01T00:00:00Z" });
                Answer::whole(format!("{role:#}").as_bytes())
            }
            _ => Answer::status(401),
        }
    });
    let (server, url) = (Server::start(|_| Answer::whole(b"<ListBucketResult/>")), metadata.url(""));
    let variable = "AWS_EC2_METADATA_SERVICE_ENDPOINT";
    let said = desk(&server, "").run_with("backup list", &[(variable, &url)]);
    assert!(said.stderr.contains("has no valid `AWS_ACCESS_KEY_ID`") && metadata.log().is_empty(), "{said:?}");

    let desk = desk(&server, "credentials: { instance_role: yes }, member_credentials: { instance_role: yes }");
    desk.write("file", "data");
    assert_eq!(desk.run_with("backup list", &[(variable, &url)]).status, 0);
    assert_eq!(upload_as_member(&desk, "sh", &format!("{variable}={url}")), Ok(()));
    let log = server.log();
    let logins: Vec<_> =
        log.iter().map(|request| (signer(request).0, request.header("x-amz-security-token"))).collect();
    assert_eq!(logins, [("of-role", Some("t/+=")); 3]);
}

#[test]
fn a_self_signed_certificate_is_accepted_if_it_is_the_one_in_ca() {
    let self_signed = |names: &[&str], last_year| {
        let mut parameters =
            rcgen::CertificateParams::new(names.iter().map(ToString::to_string).collect::<Vec<_>>()).unwrap();
        parameters.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        parameters.not_after = rcgen::date_time_ymd(last_year, 1, 1);
        let key = rcgen::KeyPair::generate().unwrap();
        (parameters.self_signed(&key).unwrap(), key)
    };
    let (runtime, server) = (tokio::runtime::Runtime::new().unwrap(), Server::start(bucket(1, |_| 5)));
    for (names, last_year, is_in_ca, is_accepted) in [
        (&["127.0.0.1"][..], 3000, true, true),
        (&[], 3000, true, true),
        (&["127.0.0.1"], 3000, false, false),
        (&["s3.example"], 3000, true, false),
        (&["127.0.0.1"], 2020, true, false),
    ] {
        let (certificate, key) = self_signed(names, last_year);
        let config = rustls::ServerConfig::builder_with_provider(common::tls::crypto_provider());
        let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        let config = config.with_single_cert(vec![certificate.der().clone()], key.serialize_der().try_into().unwrap());
        let acceptor = tokio_rustls::TlsAcceptor::from(std::sync::Arc::new(config.unwrap()));
        let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
        let (front, back) = (listener.local_addr().unwrap(), server.address());
        runtime.spawn(async move {
            while let Ok(mut client) = acceptor.accept(listener.accept().await.unwrap().0).await {
                let mut plain = tokio::net::TcpStream::connect(back).await.unwrap();
                tokio::spawn(async move { tokio::io::copy_bidirectional(&mut client, &mut plain).await });
            }
        });
        let desk = desk(&server, &format!("{KEYS}, ca: ca.pem"));
        desk.write("prod.yaml", &desk.read("prod.yaml").replace(&server.url(""), &format!("https://{front}")));
        desk.write("ca.pem", &if is_in_ca { certificate } else { self_signed(names, last_year).0 }.pem());
        let said = desk.run("backup get latest key2");
        assert_eq!(
            (said.stdout == "value 2", said.stderr.contains("invalid peer certificate")),
            (is_accepted, !is_accepted),
            "{names:?} {said:?}"
        );
    }
}
