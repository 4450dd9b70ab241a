//! The journal of a member: why the process ended, and which member a line is about.

use crate::identity::MemberId;
use crate::log::{Level, Line};
use crate::signature::{Signature, known};

/// The maximum length of a summary in characters.
const MAX_SUMMARY: usize = 600;

/// Errors of a connection that the member itself causes: alerts that it receives from the other side, and files that it
/// cannot read. A removed member receives the last one from every peer.
const OWN_ERRORS: [&str; 5] = [
    "remote error: ",
    "open /",
    "private key does not match",
    "failed to find any PEM data",
    "permanently removed from the cluster",
];

/// Errors of a connection that the certificate of the other side causes.
const PEER_ERRORS: [&str; 2] = ["x509: ", "DNSNames"];

/// The fields of a log line that contain the ID of a peer.
const PEER_ID_FIELDS: [&str; 6] =
    ["remote-peer-id", "peer-id", "remote-member-id", "remote-peer-server-name", "remote-peer-id-from", "to"];

/// What a line is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Subject {
    Itself,
    /// The peer that connected from this address.
    Address(String),
    /// The peer with this ID.
    Peer(MemberId),
    Client,
}

/// A line with a known signature.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KnownLine {
    pub summary: String,
    pub signature: &'static Signature,
    /// Whether etcd's prober of peers wrote it, which repeats its last result until the next attempt.
    pub is_of_prober: bool,
}

impl KnownLine {
    fn read(line: &str) -> Option<Self> {
        let text = full_text(line);
        Some(Self { signature: known(&text)?, summary: summary(line), is_of_prober: text.starts_with("prober ") })
    }
}

/// The summary of the line that tells best why the last process ended: the last fatal one or panic, else why the server stopped,
/// else the last error, else what etcd wrote outside of its log, else why systemd could not start it, else the last line.
pub fn exit_reason<'a>(journal: impl Iterator<Item = &'a str>) -> Option<String> {
    let lines: Vec<&str> = journal.filter(|line| !line.trim().is_empty() && !is_about_unknown_setting(line)).collect();
    let lines = last_run(&lines);
    let last = |matches: &dyn Fn(&str) -> bool| lines.iter().copied().rfind(|line| matches(line));
    // A server that stops while it starts has a reason, and mentions this, too.
    let line = last(&|line| Line::read(line).level >= Some(Level::Panic) && !line.contains("server is stopping"))
        .or_else(|| last(&is_panic))
        // A member that was removed only warns, and exits without an error.
        .or_else(|| last(&|line| Line::read(line).message == "server error"))
        .or_else(|| last(&|line| Line::read(line).level == Some(Level::Error)))
        .or_else(|| last(&|line| line.contains("failed to verify flags")))
        .or_else(|| last(&|line| !line.starts_with('{') && !is_from_systemd(line) && !is_part_of_stack_dump(line)))
        .or_else(|| last(&|line| is_from_systemd(line) && !is_exit_notice(line)))
        .or_else(|| last(&|line| line.contains(": Main process exited") || line.contains(": Control process exited")))
        .or_else(|| lines.last().copied())?;
    Some(summary(line))
}

/// Whether the Go runtime has ended the process with this message. A stack dump follows it.
#[must_use]
pub fn is_panic(line: &str) -> bool {
    let is_of_signal = line.starts_with("SIG") && line.split_once(": ").is_some_and(|(name, _)| !name.contains(' '));
    is_of_signal || line.starts_with("panic: ") || line.starts_with("fatal error: ")
}

/// Whether the line names a goroutine, a call, its place in the source, or a register.
fn is_part_of_stack_dump(line: &str) -> bool {
    let beginnings = ["\t", " ", "goroutine ", "created by ", "runtime stack:", "PC=", "...", "[signal "];
    if beginnings.iter().any(|beginning| line.starts_with(beginning)) {
        return true;
    }
    let is_call = line.ends_with(')') && line.split_once('(').is_some_and(|(function, _)| !function.contains(' '));
    let is_register = matches!(line.split_whitespace().collect::<Vec<_>>()[..], [_, value] if value.starts_with("0x"));
    is_call || is_register
}

/// The message and the error of a line, shortened and without control characters.
#[must_use]
pub fn summary(line: &str) -> String {
    full_text(line).chars().filter(|c| !c.is_control()).take(MAX_SUMMARY).collect()
}

/// The message and the error of a line. An error may list all members before it names the problem. A message about a panic does
/// not say what it was (`execute job failed`).
fn full_text(line: &str) -> String {
    let line = Line::read(line);
    match line.text("error").or_else(|| line.text("panic")) {
        Some(error) => format!("{}: {error}", line.message),
        None => line.message,
    }
}

/// What a line is about. An alert that a member receives is about that member. An error that it finds in a peer's
/// certificate is about the peer.
#[must_use]
pub fn subject(line: &str) -> Subject {
    let line = Line::read(line);
    if line.message.contains("on client endpoint") {
        return Subject::Client;
    }
    let error = line.text("error").unwrap_or_default();
    if OWN_ERRORS.iter().any(|own| error.contains(own)) {
        return Subject::Itself;
    }
    match line.text("remote-addr") {
        Some(address) if PEER_ERRORS.iter().any(|peer| error.contains(peer)) => Subject::Address(without_port(address)),
        // The member rejects a connection for other reasons because of a problem of its own.
        Some(_) => Subject::Itself,
        None => {
            let id = PEER_ID_FIELDS.iter().find_map(|field| u64::from_str_radix(line.text(field)?, 16).ok());
            id.map_or(Subject::Itself, |id| Subject::Peer(MemberId(id)))
        }
    }
}

/// The address of a client whose certificate has expired, if the line reports one.
#[must_use]
pub fn expired_client(line: &str) -> Option<String> {
    let line = Line::read(line);
    let error = line.text("error")?;
    // The same message with `is before` reports a certificate that is not valid yet.
    let is_expired = error.contains("certificate has expired") && error.contains(" is after ");
    let address = line.text("remote-addr")?;
    (is_expired && line.message.contains("on client endpoint")).then(|| without_port(address))
}

pub(crate) fn without_port(address: &str) -> String {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.trim_matches(['[', ']']).to_owned()
}

/// The line with the most specific signature; the last one of several.
pub fn most_specific<'a>(lines: impl Iterator<Item = &'a str>) -> Option<KnownLine> {
    lines.filter_map(KnownLine::read).max_by_key(|line| line.signature.specificity)
}

/// The lines of the last process, or all lines if the journal contains no start. If that process has become ready, the earlier
/// lines are left out: they explain no later failure.
#[must_use]
pub fn last_run<'a>(lines: &[&'a str]) -> Vec<&'a str> {
    let starts = find_starts(lines);
    let mut start = starts.last().copied().unwrap_or_default();
    // While the last process runs and has logged nothing known, the end of the one before tells more.
    let is_undecided = !lines[start..].iter().any(|line| is_end_of_run(line) || known(&full_text(line)).is_some());
    if is_undecided && let [.., previous, _] = starts[..] {
        let has_failed =
            lines[previous..start].iter().any(|line| is_failure_of_run(line) || known(&full_text(line)).is_some());
        if has_failed {
            start = previous;
        }
    }
    let run = &lines[start..];
    let end = run.iter().position(|line| is_end_of_run(line)).unwrap_or(run.len());
    let ready = run[..end].iter().position(|line| line.starts_with("Started ")).unwrap_or_default();
    run[ready..].to_vec()
}

/// Finds the first line of each run. For a unit that does not wait for its process, systemd logs only "Started".
fn find_starts(lines: &[&str]) -> Vec<usize> {
    let mut starts = Vec::new();
    let mut is_within_run = false;
    for (index, line) in lines.iter().enumerate() {
        // systemd also logs "Started" after a process that has exited without an error before it was ready.
        let is_followed_by_run = lines.get(index + 1).is_some_and(|next| !next.contains(": Scheduled restart job"));
        let begins_simple_unit = line.starts_with("Started ") && !is_within_run && is_followed_by_run;
        if begins_simple_unit || (line.starts_with("Starting ") && line.ends_with("...")) {
            starts.push(index);
            is_within_run = true;
        } else if is_end_of_run(line) {
            is_within_run = false;
        }
    }
    starts
}

fn is_end_of_run(line: &str) -> bool {
    let is_success = |message: &str| message.starts_with("Deactivated") || message.starts_with("Succeeded");
    is_failure_of_run(line) || strip_unit(line).is_some_and(is_success)
}

fn is_failure_of_run(line: &str) -> bool {
    strip_unit(line).is_some_and(|message| message.starts_with("Failed with result"))
}

/// Returns the message in a line of systemd that begins with the name of a service.
fn strip_unit(line: &str) -> Option<&str> {
    let (name, message) = line.split_once(".service: ")?;
    if name.contains(' ') { None } else { Some(message) }
}

/// Whether systemd wrote the line, not the process.
fn is_from_systemd(line: &str) -> bool {
    let jobs = ["Starting ", "Started ", "Stopping ", "Stopped ", "Failed to start "];
    strip_unit(line).is_some() || (jobs.iter().any(|job| line.starts_with(job)) && line.ends_with('.'))
}

/// Whether an older systemd says that it ignores a line of the unit. It does so at each reload.
fn is_about_unknown_setting(line: &str) -> bool {
    line.starts_with('/') && (line.contains(": Unknown lvalue '") || line.contains(": Unknown key"))
}

/// Whether a line of systemd reports only that the process ended, and not why.
fn is_exit_notice(line: &str) -> bool {
    let notices = [
        "Main process exited",
        "Control process exited",
        "Failed with result",
        "Scheduled restart job",
        "Service RestartSec=",
        "Deactivated",
        "Consumed ",
        "Start request repeated too quickly",
    ];
    strip_unit(line).is_none_or(|message| notices.iter().any(|notice| message.starts_with(notice)))
}

#[cfg(test)]
mod tests {
    use super::{Subject, exit_reason, expired_client, last_run, most_specific, subject};
    use crate::identity::MemberId;

    #[test]
    fn subjects_of_lines() {
        let address = |address: &str| Subject::Address(address.to_owned());
        for (line, expected) in [
            ("panic: no JSON", Subject::Itself),
            (r#"{"msg":"discovery failed","error":"x"}"#, Subject::Itself),
            (
                r#"{"msg":"rejected connection on peer endpoint","remote-addr":"10.19.4.57:41","error":"x509: y"}"#,
                address("10.19.4.57"),
            ),
            (
                r#"{"msg":"rejected connection on peer endpoint","remote-addr":"[fd00::57]:41","error":"x509: z"}"#,
                address("fd00::57"),
            ),
            // An alert from the other side.
            (
                r#"{"msg":"rejected connection on peer endpoint","remote-addr":"10.19.4.57:41","error":"remote error: tls: bad certificate"}"#,
                Subject::Itself,
            ),
            (
                r#"{"msg":"rejected connection on client endpoint","remote-addr":"10.19.4.57:41","error":"x"}"#,
                Subject::Client,
            ),
            (
                r#"{"msg":"prober detected unhealthy status","remote-peer-id":"9d770d36022e00a9","error":"x"}"#,
                Subject::Peer(MemberId(0x9d77_0d36_022e_00a9)),
            ),
            (r#"{"msg":"prober","remote-peer-id":"no id"}"#, Subject::Itself),
            // The member cannot read its own files.
            (
                r#"{"msg":"rejected connection on peer endpoint","remote-addr":"10.19.4.57:41","error":"open /etc/etcd/ssl/peer-key.pem: permission denied"}"#,
                Subject::Itself,
            ),
            (
                r#"{"msg":"peer became inactive","peer-id":"9d770d36022e00a9","error":"failed to dial (open /x.pem: permission denied)"}"#,
                Subject::Itself,
            ),
            (
                r#"{"msg":"rejected connection on peer endpoint","remote-addr":"10.19.4.57:41","error":"EOF"}"#,
                Subject::Itself,
            ),
        ] {
            assert_eq!(subject(line), expected, "{line}");
        }
    }

    #[test]
    fn clients_with_expired_certificates_are_found() {
        let line = |endpoint: &str, end: &str| {
            format!(
                r#"{{"msg":"rejected connection on {endpoint} endpoint","remote-addr":"10.19.4.1:41","error":"tls: failed to verify certificate: x509: certificate has expired or is not yet valid: current time 2026-12-17T19:00:00Z is {end} 2026-12-17T18:00:00Z"}}"#
            )
        };
        assert_eq!(expired_client(&line("client", "after")).as_deref(), Some("10.19.4.1"));
        for other in [line("peer", "after"), line("client", "before"), "certificate has expired".to_owned()] {
            assert_eq!(expired_client(&other), None, "{other}");
        }
    }

    #[test]
    fn last_line_with_the_most_specific_signature_is_found() {
        let ambiguous = r#"{"msg":"m","error":"remote error: tls: bad certificate"}"#;
        let effect = r#"{"msg":"failed to publish local member to cluster through raft"}"#;
        let cause =
            |port: u16| format!(r#"{{"msg":"m","error":"listen tcp 1.1.1.1:{port}: bind: address already in use"}}"#);
        let (one, two) = (cause(1), cause(2));
        let found = most_specific([one.as_str(), ambiguous, &two, effect].into_iter()).unwrap();
        assert_eq!(
            (found.summary.as_str(), found.signature.name),
            ("m: listen tcp 1.1.1.1:2: bind: address already in use", "port-taken")
        );
        assert_eq!(most_specific([ambiguous, effect].into_iter()).unwrap().signature.name, "told-bad");
        assert_eq!(most_specific(["nothing"].into_iter()), None);
        // The problem may follow a list of all members.
        let long =
            format!("error validating peerURLs {}: member count is unequal", "https://10.19.0.1:2380 ".repeat(60));
        assert_eq!(most_specific([long.as_str()].into_iter()).unwrap().signature.name, "other-count");
    }

    #[test]
    fn last_run_with_a_known_line_is_found() {
        let start = "Starting etcd.service - etcd...";
        let cause = "bind: address already in use";
        assert_eq!(last_run(&["old: permission denied", start, cause, start]), [start, cause, start]);
        assert_eq!(last_run(&[start, cause, start, "fine", start, "fine"]), [start, "fine"]);
        assert_eq!(last_run(&["a", "b"]), ["a", "b"]);
    }

    #[test]
    fn exit_reason_outside_of_the_log() {
        let ended = "etcd.service: Main process exited, code=exited, status=3/NOTIMPLEMENTED\n\
            etcd.service: Failed with result 'exit-code'.\nFailed to start etcd.service - etcd.\n\
            etcd.service: Scheduled restart job, restart counter is at 1.\nStopped etcd.service - etcd.\n";
        let before = "{\"level\":\"info\",\"msg\":\"closed etcd server\"}\nStarting etcd.service - etcd...\n";
        for (output, expected) in [
            ("this etcd is broken\n", "this etcd is broken"),
            (
                "panic: runtime error: index out of range\n\ngoroutine 1 [running]:\nmain.main()\n",
                "panic: runtime error: index out of range",
            ),
            (
                "etcd.service: Failed to execute /usr/local/bin/etcd: Permission denied\n",
                "etcd.service: Failed to execute /usr/local/bin/etcd: Permission denied",
            ),
            (
                "SIGABRT: abort\nPC=0x46d1a1 m=0 sigcode=0\n\ngoroutine 0 [idle]:\nruntime.futex(0x1, 0x80)\nrax    0xca\ngs     0x0\n",
                "SIGABRT: abort",
            ),
            (
                "go.etcd.io/etcd/server/v3/etcdmain.(*config).parse({0x1, 0x2})\ngs     0x0\n",
                "etcd.service: Main process exited, code=exited, status=3/NOTIMPLEMENTED",
            ),
            (
                "/etc/systemd/system/etcd.service:41: Unknown lvalue 'ProtectClock' in section 'Service'\n\
                 /etc/systemd/system/etcd.service:44: Unknown key name 'ProtectProc' in section 'Service', ignoring.\n\
                 etcd.service: Service RestartSec=2s expired, scheduling restart.\n",
                "etcd.service: Main process exited, code=exited, status=3/NOTIMPLEMENTED",
            ),
            ("", "etcd.service: Main process exited, code=exited, status=3/NOTIMPLEMENTED"),
        ] {
            assert_eq!(exit_reason(format!("{before}{output}{ended}").lines()).as_deref(), Some(expected));
        }
    }

    #[test]
    fn no_line_from_before_the_member_last_served_is_a_reason() {
        let old_error = r#"{"level":"error","msg":"m","error":"open /a: permission denied"}"#;
        let exit = "k8s-etcd.service: Main process exited, code=killed, status=9/KILL";
        let failed = "k8s-etcd.service: Failed with result 'signal'.";
        let stopped = "k8s-etcd.service: Deactivated successfully.";
        for lines in [
            &["Starting etcd...", old_error, "Started etcd.", exit, failed][..],
            &["Starting etcd...", "Started etcd.", old_error, stopped, "Starting etcd...", exit, failed],
            &["Started etcd.", old_error, stopped, "Started etcd.", exit, failed],
        ] {
            assert_eq!(exit_reason(lines.iter().copied()).as_deref(), Some(exit), "{lines:?}");
        }
    }

    #[test]
    fn exit_reason_in_the_log() {
        let journal = "{\"level\":\"info\",\"msg\":\"starting\"}\n\
            {\"level\":\"fatal\",\"ts\":\"x\",\"msg\":\"discovery failed\",\"error\":\"listen tcp 10.19.4.57:2380: bind: address already in use\"}\n\
            {\"level\":\"info\",\"msg\":\"closed\"}\n";
        let reason = "discovery failed: listen tcp 10.19.4.57:2380: bind: address already in use";
        assert_eq!(exit_reason(journal.lines()).as_deref(), Some(reason));
        assert_eq!(
            exit_reason("etcd.service: Failed at step EXEC\n".lines()).as_deref(),
            Some("etcd.service: Failed at step EXEC")
        );
        assert_eq!(exit_reason("\n".lines()), None);
        let job = r#"{"level":"panic","msg":"execute job failed","job":"server_applyAll","panic":"unmarshal should never fail"}"#;
        let panic = "panic: unmarshal should never fail [recovered]";
        assert_eq!(
            exit_reason([job, panic].into_iter()).as_deref(),
            Some("execute job failed: unmarshal should never fail")
        );
        let before =
            r#"{"level":"error","msg":"Validation on configuration change failed","error":"membership: ID exists"}"#;
        assert_eq!(
            exit_reason([before, "panic: removed all voters"].into_iter()).as_deref(),
            Some("panic: removed all voters")
        );
        let removed = r#"{"level":"warn","msg":"server error","error":"the member has been permanently removed from the cluster"}"#;
        let stopping = r#"{"level":"fatal","msg":"listener failed","error":"server is stopping"}"#;
        assert_eq!(
            exit_reason(
                [removed, stopping, "etcd.service: Deactivated successfully.", "Started etcd.service - etcd."]
                    .into_iter()
            )
            .as_deref(),
            Some("server error: the member has been permanently removed from the cluster")
        );
        let console =
            "2026-11-26T02:53:25Z\terror\ta.go:1\tlistener failed\t{\"error\": \"in use\"}\n{\"msg\":\"closed\"}";
        assert_eq!(exit_reason(console.lines()).as_deref(), Some("listener failed: in use"));
        let long = format!(
            "{{\"level\":\"error\",\"msg\":\"creating peer listener failed\",\"error\":\"in use\",\"stacktrace\":\"{}\"}}",
            "go.etcd.io/etcd/server/embed.StartEtcd\\n\\t".repeat(40)
        );
        assert_eq!(exit_reason(long.lines()).as_deref(), Some("creating peer listener failed: in use"));
        assert_eq!(exit_reason("x".repeat(1000).lines()).map(|reason| reason.len()), Some(600));
        assert_eq!(exit_reason("{\"msg\":\"a\\u001b[31mb\"}".lines()).as_deref(), Some("a[31mb"));
    }
}
