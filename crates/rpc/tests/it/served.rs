//! Handshakes with TLS servers in this process, and the inspection of their certificates.

// clippy.toml allows these in `#[test]` functions only, not in the functions that tests share.
#![allow(clippy::unwrap_used, clippy::panic)]

use etcd::api::{Admission, CallError};
use pki::{Inspector, KeyAlgorithm, Member, Pki, Role, Settings, Subject};
use rpc::Access;
use rpc::handshake::{Handshake, probe};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig, SupportedProtocolVersion};
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use time::OffsetDateTime;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
use tokio_rustls::TlsAcceptor;
use zeroize::Zeroizing;

const LIMIT: Duration = Duration::from_secs(5);

/// The PKI folder of a cluster with two members.
struct Cluster {
    folder: TempDir,
    settings: Settings,
    pki: Pki,
}

fn members() -> [Member; 2] {
    [1, 2].map(|n| Member { name: format!("node0{n}"), names: vec![format!("10.19.0.{n}")] })
}

impl Cluster {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let year = Duration::from_secs(365 * 86_400);
        let settings = Settings {
            dir: folder.path().join("prod.pki"),
            external_ca: None,
            key_command: None,
            encrypt_ca_key: false,
            key: KeyAlgorithm::EcdsaP256,
            subject: Subject::default(),
            ca_lifetime: 10 * year,
            leaf_lifetime: year,
            renew_before: Duration::from_secs(30 * 86_400),
            key_is_optional: false,
        };
        let pki = Pki::load_or_issue(&settings, "prod", &members(), None, OffsetDateTime::now_utc()).unwrap();
        pki.persist().unwrap();
        Self { folder, settings, pki }
    }

    fn access(&self) -> Access {
        Access {
            ca: self.pki.ca_pem().to_owned(),
            certificate: self.pki.admin().certificate.clone(),
            key: Zeroizing::new(self.pki.admin().key.expose().to_owned()),
            login: None,
        }
    }

    /// Starts `server`, and does a handshake with it.
    async fn probe(&self, server: Server<'_>, access: Option<&Access>) -> Handshake {
        let (client, stream) = duplex(1 << 16);
        let serving = tokio::spawn(serve(server.config(), stream));
        let handshake = probe(client, "10.19.0.1", access, 0, LIMIT).await.unwrap();
        let _ = serving.await;
        handshake
    }

    /// The flaws of the certificate if the client port of `node01` presents it.
    fn flaws(&self, handshake: &Handshake, at: OffsetDateTime) -> Vec<String> {
        let inspector = Inspector::new(&self.settings, at).unwrap();
        let inspection = inspector.inspect(&members()[0], Role::Client, &handshake.chain).unwrap();
        inspection.flaws.iter().map(ToString::to_string).collect()
    }
}

/// A server with its certificate, and the CA of the clients that it accepts.
#[derive(Clone, Copy)]
struct Server<'a> {
    certificate: &'a str,
    key: &'a str,
    client_ca: Option<&'a str>,
    version: &'static SupportedProtocolVersion,
}

impl<'a> Server<'a> {
    fn of(cluster: &'a Cluster, member: &str) -> Self {
        let pair = &cluster.pki.member(member).unwrap().server;
        Self {
            certificate: &pair.certificate,
            key: pair.key.expose(),
            client_ca: Some(cluster.pki.ca_pem()),
            version: &rustls::version::TLS13,
        }
    }

    fn config(self) -> ServerConfig {
        let provider = common::tls::crypto_provider();
        let builder = ServerConfig::builder_with_provider(provider.clone());
        let builder = builder.with_protocol_versions(&[self.version]).unwrap();
        let builder = match self.client_ca {
            None => builder.with_no_client_auth(),
            Some(ca) => {
                let mut roots = RootCertStore::empty();
                roots.add(CertificateDer::from_pem_slice(ca.as_bytes()).unwrap()).unwrap();
                let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).build().unwrap();
                builder.with_client_cert_verifier(verifier)
            }
        };
        let chain = CertificateDer::pem_slice_iter(self.certificate.as_bytes()).map(Result::unwrap).collect();
        builder.with_single_cert(chain, PrivateKeyDer::from_pem_slice(self.key.as_bytes()).unwrap()).unwrap()
    }
}

/// Answers one request of an accepted client, as etcd does.
async fn serve(config: ServerConfig, stream: DuplexStream) {
    if let Ok(mut stream) = TlsAcceptor::from(Arc::new(config)).accept(stream).await {
        let mut request = [0; 512];
        let _ = stream.read(&mut request).await;
        let _ = stream.write_all(b"HTTP/1.0 200 OK\r\n\r\n").await;
        let _ = stream.shutdown().await;
    }
}

#[tokio::test]
async fn the_expected_certificate_has_no_flaws_and_clients_are_verified() {
    let cluster = Cluster::new();
    let now = OffsetDateTime::now_utc();
    for (version, name) in [(&rustls::version::TLS13, "1.3"), (&rustls::version::TLS12, "1.2")] {
        let server = Server { version, ..Server::of(&cluster, "node01") };
        let handshake = cluster.probe(server, Some(&cluster.access())).await;
        assert_eq!((handshake.version, &handshake.admission), (Some(name), &Admission::Granted));
        assert_eq!(cluster.flaws(&handshake, now), [""; 0]);

        let stranger = cluster.probe(server, None).await;
        assert!(matches!(stranger.admission, Admission::Refused(_)), "{name}: {:?}", stranger.admission);
        assert_eq!(stranger.chain, handshake.chain, "{name}");

        let other = Cluster::new();
        let stranger = cluster.probe(server, Some(&other.access())).await;
        assert!(matches!(stranger.admission, Admission::Refused(_)), "{name}: {:?}", stranger.admission);

        let open = Server { client_ca: None, ..server };
        assert_eq!(cluster.probe(open, None).await.admission, Admission::Granted, "{name}");
    }
}

#[tokio::test]
async fn flaws_of_wrong_certificates() {
    let cluster = Cluster::new();
    let now = OffsetDateTime::now_utc();
    let access = cluster.access();
    let text = |file: &str| std::fs::read_to_string(cluster.settings.dir.join(file)).unwrap();

    // The certificate of another member.
    let handshake = cluster.probe(Server::of(&cluster, "node02"), Some(&access)).await;
    let flaws = cluster.flaws(&handshake, now);
    assert_eq!(flaws[0], "it does not name `10.19.0.1`");
    assert!(flaws[1].starts_with("it is not `node01-server.pem` of the PKI folder, whose serial number is "));
    assert_eq!(flaws.len(), 2);

    // The peer certificate also works as a server certificate, but it is not the one in the folder.
    let (certificate, key) = (text("node01-peer.pem"), text("node01-peer-key.pem"));
    let peer = Server { certificate: &certificate, key: &key, ..Server::of(&cluster, "node01") };
    let flaws = cluster.flaws(&cluster.probe(peer, Some(&access)).await, now);
    assert!(flaws.len() == 1 && flaws[0].starts_with("it is not `node01-server.pem`"), "{flaws:?}");

    // A client certificate.
    let (certificate, key) = (text("admin.pem"), text("admin-key.pem"));
    let admin = Server { certificate: &certificate, key: &key, ..Server::of(&cluster, "node01") };
    let flaws = cluster.flaws(&cluster.probe(admin, Some(&access)).await, now);
    assert_eq!(flaws[0], "it does not name `10.19.0.1`, `localhost`, `127.0.0.1`, `::1`");
    assert_eq!(flaws[1], "it lacks the usage serverAuth");

    // The certificate of another cluster, whose CA and members have the same names.
    let other = Cluster::new();
    let stranger = Server { client_ca: Some(cluster.pki.ca_pem()), ..Server::of(&other, "node01") };
    let flaws = cluster.flaws(&cluster.probe(stranger, Some(&access)).await, now);
    assert_eq!(flaws[0], "another CA issued it: `CN=prod etcd CA`");

    // The expected certificate, shortly before and after its end.
    let handshake = cluster.probe(Server::of(&cluster, "node01"), Some(&access)).await;
    let soon = cluster.flaws(&handshake, now + time::Duration::days(340));
    assert!(soon.len() == 1 && soon[0].starts_with("it expires on "), "{soon:?}");
    let late = cluster.flaws(&handshake, now + time::Duration::days(366));
    assert!(late.len() == 1 && late[0].starts_with("it expired on "), "{late:?}");

    // The file in the PKI folder is only a cache.
    std::fs::remove_file(cluster.folder.path().join("prod.pki/node01-server.pem")).unwrap();
    assert_eq!(cluster.flaws(&handshake, now), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn servers_without_tls_and_timeouts_are_reported() {
    let (here, mut there) = duplex(1 << 16);
    there.write_all(b"HTTP/1.0 400 Bad Request\r\n\r\n").await.unwrap();
    let failed = probe(here, "10.19.0.1", None, 0, LIMIT).await.unwrap_err();
    assert_eq!(failed, CallError::Tls("the server does not speak TLS".to_owned()));

    let (here, there) = duplex(1 << 16);
    drop(there);
    assert!(matches!(probe(here, "10.19.0.1", None, 0, LIMIT).await, Err(CallError::Tls(_))));

    let (here, _silent) = duplex(1 << 16);
    let (limit, start) = (Duration::from_millis(50), tokio::time::Instant::now());
    let failed = probe(here, "10.19.0.1", None, 0, limit).await.unwrap_err();
    assert_eq!(failed, CallError::Timeout { call: "TLS handshake", limit });
    assert!(start.elapsed() < LIMIT);
}
