//! A hostile SSH server. It knows the format of answers, sends whatever an attack needs, and records what it receives.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use russh::keys::PrivateKey;
use russh::server::{self, Auth, ChannelOpenHandle, Msg, Response, Session, VerifiedPublicKey};
use russh::{Channel, ChannelId, ChannelMsg, ChannelReadHalf, ChannelWriteHalf, MethodKind, MethodSet};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::servers::sshd::new_key;

/// The facts of a new host, and of a host with a running member.
pub const FRESH: &str = include_str!("../../../crates/model/src/host/facts/recorded/fresh.txt");
pub const RUNNING: &str = include_str!("../../../crates/model/src/host/facts/recorded/running.txt");

/// An action on a channel.
#[derive(Clone)]
pub enum Action {
    /// Sends bytes on stdout.
    Out(Vec<u8>),
    /// Sends bytes on stderr.
    Err(Vec<u8>),
    /// Sends the same bytes endlessly, on stdout (0) or in another stream.
    Flood(Vec<u8>, u32),
    /// Sends the same bytes endlessly, with pauses.
    Trickle(Vec<u8>, Duration),
    Pause(Duration),
    /// Sends an exit status, and closes the channel.
    Exit(u32),
    /// Closes the channel without a status.
    Close,
}

/// A command from the program.
pub struct Request {
    pub command: String,
    /// The script from stdin, as far as it has arrived.
    pub script: String,
}

impl Request {
    /// The marker at the beginning and the end of an answer.
    pub fn marker(&self) -> String {
        let (_, marker) = self.script.split_once("MARKER=").expect("a marker");
        marker.lines().next().unwrap_or_default().to_owned()
    }

    /// The password prompt for sudo.
    pub fn prompt(&self) -> Option<String> {
        let (_, rest) = self.command.split_once(" -p ")?;
        Some(rest.trim_start_matches(['\\', '\'', '"']).split(['\'', '"', '\\']).next()?.replace("%%", "%"))
    }

    /// Whether the script collects the facts of the host.
    pub fn is_observation(&self) -> bool {
        self.script.contains("v uname ")
    }

    /// Whether the program reads the output while the command runs.
    pub fn is_stream(&self) -> bool {
        self.script.contains("/proc/self/stat")
            && !["echo watching", "echo taken"].iter().any(|held| self.script.contains(held))
    }

    /// A complete answer in the right format.
    pub fn answer(&self, body: &[u8], status: i64) -> Vec<Action> {
        let marker = self.marker();
        let mut out = format!("{marker}\n").into_bytes();
        if self.is_stream() {
            out.extend_from_slice(b"4242 4242 1\n");
            out.extend_from_slice(body);
            return vec![Action::Out(out), Action::Exit(u32::try_from(status).unwrap_or(255))];
        }
        if self.script.contains("echo watching") {
            out.extend_from_slice(b"watching\n");
            return vec![Action::Out(out)];
        }
        out.extend_from_slice(body);
        out.extend_from_slice(format!("\n{marker} {status}\n").as_bytes());
        vec![Action::Out(out), Action::Exit(u32::try_from(status).unwrap_or(255))]
    }

    /// The beginning of an answer, followed by this action.
    pub fn begin_answer(&self, then: Action) -> Vec<Action> {
        let who = if self.is_stream() { "4242 4242 1\n" } else { "" };
        vec![Action::Out(format!("{}\n{who}", self.marker()).into_bytes()), then]
    }

    /// The same for commands whose output is streamed. Others get a complete answer.
    pub fn begin_stream(&self, then: Action) -> Vec<Action> {
        if !self.is_stream() {
            return self.answer(b"", 0);
        }
        let mut said = self.begin_answer(then);
        // Output before the program listens would block other messages.
        said.insert(1, Action::Pause(Duration::from_millis(300)));
        said
    }

    /// A valid answer: `facts` for the facts, and `body` for all other scripts.
    pub fn good(&self, facts: &str, body: &[u8]) -> Vec<Action> {
        if self.is_observation() { self.answer(facts.as_bytes(), 0) } else { self.answer(body, 0) }
    }
}

/// The actions in response to a command.
pub type Reaction = Arc<dyn Fn(&Request) -> Vec<Action> + Send + Sync>;

/// The behaviour of the host.
#[derive(Clone)]
pub struct Attack {
    /// When a command starts.
    pub at_once: Reaction,
    /// When data arrives. The script may be incomplete.
    pub at_data: Reaction,
    /// When the script is complete.
    pub at_script: Reaction,
    /// Whether the server opens channels to the client after the login.
    pub opens: bool,
    /// Name and questions of the login, which repeat endlessly.
    pub questions: Option<(&'static str, Vec<&'static str>)>,
    pub banner: Option<String>,
    /// The port to which all tunnels lead. `None` rejects them.
    pub member: Option<u16>,
}

impl Attack {
    /// Sends this answer to every script.
    pub fn answer(at_script: impl Fn(&Request) -> Vec<Action> + Send + Sync + 'static) -> Self {
        let nothing: Reaction = Arc::new(|_| Vec::new());
        Self {
            at_once: nothing.clone(),
            at_data: nothing,
            at_script: Arc::new(at_script),
            opens: false,
            questions: None,
            banner: None,
            member: None,
        }
    }
}

/// What the host received.
#[derive(Default)]
pub struct Received {
    /// All bytes inside the SSH connection.
    pub bytes: Mutex<Vec<u8>>,
    /// Passwords and answers from the login.
    pub answers: Mutex<Vec<String>>,
    /// The number of bytes sent.
    pub sent: AtomicU64,
    /// The number of channels that the client accepted.
    pub opened: AtomicUsize,
    /// The number of channels that the client rejected.
    pub declined: AtomicUsize,
    /// The number of commands.
    pub commands: AtomicUsize,
}

impl Received {
    fn note(&self, bytes: &[u8]) {
        self.bytes.lock().unwrap().extend_from_slice(bytes);
    }

    /// Whether the host received this text.
    pub fn has(&self, needle: &str) -> bool {
        let bytes = self.bytes.lock().unwrap();
        memmem(&bytes, needle.as_bytes())
    }
}

fn memmem(haystack: &[u8], needle: &[u8]) -> bool {
    let first = needle[0];
    haystack.iter().enumerate().any(|(at, byte)| *byte == first && haystack[at..].starts_with(needle))
}

/// A running host. It stops when this is dropped.
pub struct HostileHost {
    pub address: SocketAddr,
    pub key: PrivateKey,
    pub received: Arc<Received>,
    _tasks: JoinSet<()>,
}

impl HostileHost {
    pub async fn start(attack: Attack) -> Self {
        let key = new_key();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let methods: &[MethodKind] = match attack.questions {
            Some(_) => &[MethodKind::KeyboardInteractive, MethodKind::Password],
            None => &[MethodKind::PublicKey],
        };
        let mut config = server::Config::default();
        config.keys = vec![key.clone()];
        config.nodelay = true;
        config.methods = MethodSet::from(methods);
        config.auth_rejection_time = Duration::from_millis(1);
        let config = Arc::new(config);
        let received = Arc::new(Received::default());
        let mut tasks = JoinSet::new();
        let noted = received.clone();
        tasks.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let _ = stream.set_nodelay(true);
                let handler = Handler {
                    attack: attack.clone(),
                    received: noted.clone(),
                    channels: HashMap::new(),
                    tasks: JoinSet::new(),
                };
                let config = config.clone();
                connections.spawn(async move {
                    if let Ok(session) = server::run_stream(config, stream, handler).await {
                        let _ = session.await;
                    }
                });
            }
        });
        Self { address, key, received, _tasks: tasks }
    }

    /// The line for a known_hosts file.
    pub fn known(&self) -> String {
        let key = self.key.public_key().to_openssh().unwrap();
        format!("[127.0.0.1]:{} {key}\n", self.address.port())
    }
}

struct Handler {
    attack: Attack,
    received: Arc<Received>,
    channels: HashMap<ChannelId, Channel<Msg>>,
    tasks: JoinSet<()>,
}

impl server::Handler for Handler {
    type Error = russh::Error;

    async fn authentication_banner(&mut self) -> Result<Option<String>, russh::Error> {
        Ok(self.attack.banner.clone())
    }

    async fn auth_publickey(&mut self, _: &str, _: VerifiedPublicKey<'_>) -> Result<Auth, russh::Error> {
        Ok(Auth::Accept)
    }

    async fn auth_password(&mut self, _: &str, password: &str) -> Result<Auth, russh::Error> {
        self.received.answers.lock().unwrap().push(password.to_owned());
        Ok(Auth::reject())
    }

    async fn auth_keyboard_interactive<'a>(
        &'a mut self,
        _: &str,
        _: &str,
        answers: Option<Response<'a>>,
    ) -> Result<Auth, russh::Error> {
        let Some((name, questions)) = &self.attack.questions else { return Ok(Auth::reject()) };
        for answer in answers.into_iter().flatten() {
            self.received.answers.lock().unwrap().push(String::from_utf8_lossy(&answer).into_owned());
        }
        let prompts = questions.iter().map(|text| ((*text).into(), false)).collect::<Vec<_>>().into();
        Ok(Auth::Partial { name: (*name).into(), instructions: "".into(), prompts })
    }

    async fn auth_succeeded(&mut self, session: &mut Session) -> Result<(), russh::Error> {
        if self.attack.opens {
            let (handle, received) = (session.handle(), self.received.clone());
            self.tasks.spawn(async move {
                for round in 0..200u32 {
                    let opened = [
                        handle.channel_open_agent().await.is_ok(),
                        handle.channel_open_x11("127.0.0.1", round).await.is_ok(),
                        handle.channel_open_session().await.is_ok(),
                        handle.channel_open_forwarded_tcpip("127.0.0.1", 22, "127.0.0.1", round).await.is_ok(),
                        handle.channel_open_direct_tcpip("127.0.0.1", 22, "127.0.0.1", round).await.is_ok(),
                        handle.channel_open_forwarded_streamlocal("/var/run/docker.sock").await.is_ok(),
                        handle.channel_open_direct_streamlocal("/var/run/docker.sock").await.is_ok(),
                    ];
                    let opened = opened.iter().filter(|opened| **opened).count();
                    received.opened.fetch_add(opened, Ordering::SeqCst);
                    received.declined.fetch_add(7 - opened, Ordering::SeqCst);
                }
            });
        }
        Ok(())
    }

    async fn channel_open_session(
        &mut self,
        channel: Channel<Msg>,
        reply: ChannelOpenHandle,
        _: &mut Session,
    ) -> Result<(), russh::Error> {
        self.channels.insert(channel.id(), channel);
        reply.accept().await;
        Ok(())
    }

    async fn channel_open_direct_tcpip(
        &mut self,
        channel: Channel<Msg>,
        _: &str,
        _: u32,
        _: &str,
        _: u32,
        reply: ChannelOpenHandle,
        _: &mut Session,
    ) -> Result<(), russh::Error> {
        let Some(port) = self.attack.member else {
            reply.reject(russh::ChannelOpenFailure::ConnectFailed).await;
            return Ok(());
        };
        let mut stream = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
        reply.accept().await;
        self.tasks.spawn(async move {
            let mut channel = channel.into_stream();
            let _ = tokio::io::copy_bidirectional(&mut channel, &mut stream).await;
        });
        Ok(())
    }

    async fn exec_request(&mut self, id: ChannelId, command: &[u8], session: &mut Session) -> Result<(), russh::Error> {
        self.received.note(command);
        self.received.commands.fetch_add(1, Ordering::SeqCst);
        let Some(channel) = self.channels.remove(&id) else { return session.channel_failure(id) };
        session.channel_success(id)?;
        let command = String::from_utf8_lossy(command).into_owned();
        let (reader, writer) = channel.split();
        self.tasks.spawn(run(reader, writer, command, self.attack.clone(), self.received.clone()));
        Ok(())
    }
}

/// So many bytes of a command's input are kept.
const MAX_HEARD: usize = 1 << 20;

/// The number of bytes that a script announces as its own input. A real shell reads those before it answers.
fn find_input_length(script: &str) -> usize {
    let value = script.lines().find_map(|line| line.strip_prefix("INPUT=")).unwrap_or_default();
    value.trim_matches('\'').parse().unwrap_or_default()
}

/// Reads the input of a command, and responds as the attack defines.
async fn run(
    mut reader: ChannelReadHalf,
    writer: ChannelWriteHalf<Msg>,
    command: String,
    attack: Attack,
    received: Arc<Received>,
) {
    let length: usize = command
        .split_once("head -c ")
        .and_then(|(_, rest)| rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok())
        .unwrap_or_default();
    let (queue, queued) = tokio::sync::mpsc::unbounded_channel();
    let mut speaking = JoinSet::new();
    speaking.spawn(speak(writer, queued, received.clone()));
    let mut asked = Request { command, script: String::new() };
    let mut heard = Vec::new();
    let mut whole = false;
    let say = |play: &Reaction, asked: &Request| play(asked).into_iter().for_each(|said| drop(queue.send(said)));
    say(&attack.at_once, &asked);
    loop {
        match reader.wait().await {
            Some(ChannelMsg::Data { data }) => {
                received.note(&data);
                if heard.len() < MAX_HEARD {
                    heard.extend_from_slice(&data);
                }
                if whole {
                    continue;
                }
                // A password may precede the script.
                let begin = heard.windows(7).position(|window| window == b"MARKER=").unwrap_or(heard.len());
                asked.script = String::from_utf8_lossy(&heard).into_owned();
                let request_end = begin + length + find_input_length(&asked.script);
                whole = heard.len() >= request_end.min(MAX_HEARD) && length > 0;
                if whole {
                    say(&attack.at_script, &asked);
                } else {
                    say(&attack.at_data, &asked);
                }
            }
            Some(ChannelMsg::Close) | None => return,
            Some(_) => {}
        }
    }
}

async fn speak(
    writer: ChannelWriteHalf<Msg>,
    mut queued: tokio::sync::mpsc::UnboundedReceiver<Action>,
    received: Arc<Received>,
) {
    while let Some(said) = queued.recv().await {
        match said {
            Action::Out(bytes) => drop(writer.data_bytes(bytes).await),
            Action::Err(bytes) => drop(writer.extended_data_bytes(1, bytes).await),
            Action::Flood(bytes, stream) => {
                let (length, bytes) = (bytes.len() as u64, bytes::Bytes::from(bytes));
                loop {
                    let sent = match stream {
                        0 => writer.data_bytes(bytes.clone()).await,
                        stream => writer.extended_data_bytes(stream, bytes.clone()).await,
                    };
                    if sent.is_err() {
                        return;
                    }
                    received.sent.fetch_add(length, Ordering::Relaxed);
                }
            }
            Action::Trickle(bytes, pause) => {
                while writer.data_bytes(bytes.clone()).await.is_ok() {
                    tokio::time::sleep(pause).await;
                }
                return;
            }
            Action::Pause(pause) => tokio::time::sleep(pause).await,
            Action::Exit(status) => {
                let _ = writer.exit_status(status).await;
                let _ = writer.eof().await;
                let _ = writer.close().await;
            }
            Action::Close => drop(writer.close().await),
        }
    }
}

/// A port that does not speak SSH, or only sends a banner.
pub struct Port {
    pub address: SocketAddr,
    pub sent: Arc<AtomicU64>,
    _tasks: JoinSet<()>,
}

impl Port {
    /// Sends `first`, and then `again` endlessly, unless it is empty.
    pub async fn start(first: &'static [u8], again: Vec<u8>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (mut tasks, sent) = (JoinSet::new(), Arc::new(AtomicU64::new(0)));
        let (again, count) = (Arc::new(again), sent.clone());
        tasks.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let (again, count) = (again.clone(), count.clone());
                connections.spawn(async move {
                    let (mut reader, mut writer) = stream.into_split();
                    let listen = async { while matches!(reader.read(&mut [0; 4096]).await, Ok(1..)) {} };
                    let talk = async {
                        let mut sent = writer.write_all(first).await;
                        while sent.is_ok() && !again.is_empty() {
                            sent = writer.write_all(&again).await;
                            count.fetch_add(again.len() as u64, Ordering::Relaxed);
                        }
                    };
                    tokio::join!(listen, talk);
                });
            }
        });
        Self { address, sent, _tasks: tasks }
    }
}
