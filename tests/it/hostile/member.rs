//! A hostile member: it has a valid certificate, but its answers are arbitrary.

use common::testing::is_timed;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tonic::codegen::http;

use super::controller::Controller;
use super::host::{Attack, HostileHost, RUNNING};

const UNSAFE_TEXT: &str =
    "\u{1b}]0;owned\u{7}\u{1b}[2J\u{9b}31m\u{202e}\u{200b}\r';touch ~/owned;$(touch ~/owned)`touch ~/owned`";

/// The kind of answer.
#[derive(Debug, Clone, Copy)]
enum Fault {
    /// Control characters and shell commands in every text.
    UnsafeText,
    /// Numbers that are too large.
    Numbers,
    /// An error whose message contains control characters and shell commands.
    Refusal,
    /// A message with a length of 4 GiB, and endless data.
    Endless,
    /// Thousands of members and alarms.
    Crowd,
    /// Invalid messages.
    Garbage,
    /// No answer.
    Silence,
    /// Very long headers.
    Headers,
}

struct Member {
    address: SocketAddr,
    sent: Arc<AtomicU64>,
    _tasks: JoinSet<()>,
}

impl Member {
    /// Uses the certificate of `node01`.
    async fn start(controller: &Controller, fault: Fault) -> Self {
        let read = |name: &str| std::fs::read(controller.path("prod.pki").join(name)).unwrap();
        let chain = CertificateDer::pem_slice_iter(&read("node01-server.pem")).map(Result::unwrap).collect();
        let key = PrivateKeyDer::from_pem_slice(&read("node01-server-key.pem")).unwrap();
        let provider = common::tls::crypto_provider();
        let builder = rustls::ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let mut config = builder.unwrap().with_no_client_auth().with_single_cert(chain, key).unwrap();
        config.alpn_protocols = vec![b"h2".to_vec()];
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (mut tasks, sent) = (JoinSet::new(), Arc::new(AtomicU64::new(0)));
        let count = sent.clone();
        tasks.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(serve(stream, acceptor.clone(), fault, count.clone()));
            }
        });
        Self { address, sent, _tasks: tasks }
    }
}

async fn serve(stream: TcpStream, acceptor: TlsAcceptor, fault: Fault, sent: Arc<AtomicU64>) {
    let Ok(stream) = acceptor.accept(stream).await else { return };
    let Ok(mut connection) = h2::server::handshake(stream).await else { return };
    let mut answers = JoinSet::new();
    while let Some(Ok((request, respond))) = connection.accept().await {
        answers.spawn(answer(request.uri().path().to_owned(), respond, fault, sent.clone()));
    }
}

async fn answer(path: String, mut respond: h2::server::SendResponse<Bytes>, fault: Fault, sent: Arc<AtomicU64>) {
    let mut head = http::Response::builder().header("content-type", "application/grpc");
    if let Fault::Headers = fault {
        for number in 0..200 {
            head = head.header(format!("x-{number}"), "y".repeat(4000));
        }
    }
    if let Fault::Refusal = fault {
        // gRPC encodes messages in percent-encoding.
        let words: String = UNSAFE_TEXT.repeat(50).bytes().map(|byte| format!("%{byte:02X}")).collect();
        let head = head.header("grpc-status", "14").header("grpc-message", words).body(()).unwrap();
        let _ = respond.send_response(head, true);
        return;
    }
    if let Fault::Silence = fault {
        std::future::pending::<()>().await;
    }
    let Ok(mut stream) = respond.send_response(head.body(()).unwrap(), false) else { return };
    if let Fault::Endless = fault {
        let _ = stream.send_data(Bytes::from_static(&[0, 0xff, 0xff, 0xff, 0xff]), false);
        let part = Bytes::from(vec![0; 16 << 10]);
        loop {
            stream.reserve_capacity(part.len());
            match std::future::poll_fn(|context| stream.poll_capacity(context)).await {
                Some(Ok(room)) if room > 0 => {
                    sent.fetch_add(room as u64, Ordering::Relaxed);
                    let part = part.slice(..room.min(part.len()));
                    if stream.send_data(part, false).is_err() {
                        return;
                    }
                }
                Some(Ok(_)) => {}
                _ => return,
            }
        }
    }
    let message = if let Fault::Garbage = fault { vec![0xff; 300] } else { message(&path, fault) };
    let mut data = vec![0];
    data.extend(u32::try_from(message.len()).unwrap().to_be_bytes());
    data.extend(message);
    let _ = stream.send_data(data.into(), false);
    let mut trailers = http::HeaderMap::new();
    trailers.insert("grpc-status", http::HeaderValue::from_static("0"));
    let _ = stream.send_trailers(trailers);
}

/// Encodes a message in the format of protocol buffers.
#[derive(Default)]
struct Fields(Vec<u8>);

impl Fields {
    fn number(mut self, field: u8, mut value: u64) -> Self {
        self.0.push(field << 3);
        while value >= 0x80 {
            self.0.push(u8::try_from(value & 0x7f).unwrap() | 0x80);
            value >>= 7;
        }
        self.0.push(u8::try_from(value).unwrap());
        self
    }

    fn bytes(mut self, field: u8, bytes: &[u8]) -> Self {
        let length = Self::default().number(0, bytes.len() as u64).0;
        self.0.push(field << 3 | 2);
        self.0.extend(&length[1..]);
        self.0.extend(bytes);
        self
    }
}

/// An answer of etcd (`rpc.proto`) with arbitrary values.
fn message(path: &str, fault: Fault) -> Vec<u8> {
    let (number, text) = match fault {
        Fault::Numbers => (u64::MAX, "99999999999.99999999999.99999999999"),
        _ => (7, UNSAFE_TEXT),
    };
    let header = Fields::default().number(1, number).number(2, number).number(3, number).number(4, number).0;
    let many = if let Fault::Crowd = fault { 20_000 } else { 3 };
    match path {
        "/etcdserverpb.Maintenance/Status" => {
            let mut status = Fields::default().bytes(1, &header).bytes(2, text.as_bytes()).bytes(11, text.as_bytes());
            for field in [3, 4, 5, 6, 7, 9] {
                status = status.number(field, number);
            }
            (0..many.min(100)).fold(status, |status, _| status.bytes(8, text.as_bytes())).0
        }
        "/etcdserverpb.Cluster/MemberList" => {
            (0..many)
                .fold(Fields::default().bytes(1, &header), |list, id| {
                    let member = Fields::default().number(1, number.wrapping_add(id)).bytes(2, text.as_bytes());
                    let member = member.bytes(3, text.as_bytes()).bytes(4, text.as_bytes());
                    list.bytes(2, &member.0)
                })
                .0
        }
        "/etcdserverpb.Maintenance/Alarm" => {
            (0..many)
                .fold(Fields::default().bytes(1, &header), |list, id| {
                    list.bytes(2, &Fields::default().number(1, id).number(2, 1 + id % 2).0)
                })
                .0
        }
        _ => Fields::default().bytes(1, &header).0,
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hostile_members_cause_no_harm() {
    use Fault::{Crowd, Endless, Garbage, Headers, Numbers, Refusal, Silence, UnsafeText};
    let faults = [UnsafeText, Numbers, Refusal, Endless, Crowd, Garbage, Silence, Headers];
    let cases = faults.into_iter().flat_map(|fault| LINES.iter().map(move |line| (fault, *line)));
    let ran: Vec<_> =
        futures::stream::iter(cases).map(|(fault, line)| one(fault, line)).buffer_unordered(4).collect().await;
    let violations: Vec<&String> = ran.iter().flat_map(|(violations, _)| violations).collect();
    assert!(violations.is_empty(), "{} violations: {violations:#?}", violations.len());
    assert!(ran.iter().filter(|(_, shown)| *shown).count() > 3, "no output contains text from the member");
}

const LINES: &[&str] = &[
    "health -i prod.yaml --timeout 1",
    "health -i prod.yaml --timeout 1 -o json",
    "status -i prod.yaml --timeout 1 -o wide",
    "status -i prod.yaml --timeout 1 -o json",
    "explain -i prod.yaml --timeout 1 -o json",
    "certs verify -i prod.yaml --timeout 1",
];

/// Runs the program against one member. Returns the violations, and whether the output contains text from the member.
async fn one(fault: Fault, line: &str) -> (Vec<String>, bool) {
    use Fault::{Crowd, Numbers, UnsafeText};
    let mut violations = Vec::new();
    // The member needs a certificate from the PKI, and the host needs the port of the member.
    let mut controller = Controller::new(&[SocketAddr::from(([127, 0, 0, 1], 1))], "", "false");
    let member = Member::start(&controller, fault).await;
    let facts = format!("{RUNNING}clock {}\n", time::OffsetDateTime::now_utc().unix_timestamp());
    let attack = Attack { member: Some(member.address.port()), ..Attack::answer(move |asked| asked.good(&facts, b"")) };
    let host = HostileHost::start(attack).await;
    controller.set_host(&host);
    let ended = controller.run(line).await;
    let row = format!("{fault:?}: {line}");
    violations.extend(ended.violations(&row));
    if ended.status == Some(0) && !line.starts_with("certs") && !matches!(fault, Numbers | UnsafeText | Crowd) {
        violations.push(format!("{row}: it succeeded: {}", ended.said()));
    }
    if is_timed() && ended.took > Duration::from_secs(12) {
        violations.push(format!("{row}: {:?}", ended.took));
    }
    if member.sent.load(Ordering::Relaxed) > 64 << 20 {
        violations.push(format!("{row}: {} MiB were received", member.sent.load(Ordering::Relaxed) >> 20));
    }
    let said = ended.said();
    for typed in said.split("\"type\":\"").skip(1).map(|rest| rest.split('"').next().unwrap()) {
        if typed.contains("owned") {
            violations.push(format!("{row}: suggested command: {typed}"));
        }
    }
    // TLS proves that the client has the admin's key, but does not send it.
    violations.extend(controller.leaked(&host.received, &[]).into_iter().map(|leak| format!("{row}: {leak}")));
    (violations, said.contains("owned"))
}
