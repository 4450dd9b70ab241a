//! Runs the cluster's own etcdctl on a host.

use super::handle::Hosts;
use super::host_clusters::HostClusters;
use crate::scripts::ForeignEtcdctlScript;
use common::error::{Error, ExitStatus, Explain};
use common::shell::quote;
use etcd::etcdctl::{
    Setup, calls_each_endpoint, has_endpoints, has_user, may_print_secrets, needs_leader, uses_member_list, variables,
};
use futures::future::{OptionFuture, join_all};
use futures::stream::{FuturesOrdered, StreamExt as _};
use hosts::fleet::{Fleet, TaskError, credentials_input, leader_url};
use hosts::host::Stream;
use model::desired::addresses::{advertised_url, own_address};
use model::desired::deployed::as_deployed;
use model::host::{Generation, HostFacts, OPEN_ETCDCTL, Undo};
use model::inventory::{ClientSchemes, Host};
use report::one_line;
use rpc::Access;
use ssh::Said;
use std::fmt::Write as _;
use std::time::Duration;
use tokio::io::AsyncRead;
use tokio::io::AsyncReadExt as _;

/// The time limit for the script that prepares etcdctl.
const PREPARATION: Duration = Duration::from_secs(60);
/// The line that the script prints directly before it runs etcdctl.
const READY: &str = "ready";
/// The maximum size of the output before that line, in bytes.
const MAX_PREAMBLE: usize = 64 << 10;

impl Hosts {
    /// Runs etcdctl on the host `on`, or on the first one whose member runs. `access` replaces the administrator's certificate.
    /// `write` returns false once stdout is closed.
    pub async fn etcdctl(
        &self,
        on: Option<&str>,
        access: Option<Access>,
        arguments: &[String],
        stdin: impl AsyncRead + Unpin + Send + 'static,
        warn: impl Fn(&str),
        mut write: impl AsyncFnMut(Said) -> Result<bool, Error>,
    ) -> Result<ExitStatus, Error> {
        let fleet = &self.fleet;
        let clusters =
            if has_endpoints(arguments) { HostClusters::default() } else { observe_clusters(fleet, on).await };
        let others = list_hosts_of_other_clusters(&clusters, on, arguments)?;
        for other in &others {
            warn(&format!("etcdctl leaves out {other}, which belongs to a separate cluster"));
        }
        let chosen = choose(fleet, on, &others).await;
        let mut access = match (access, &chosen) {
            (Some(access), _) => access,
            (None, Ok((host, _))) => fleet.credentials.get_for_program_on(host).await?,
            (None, Err(_)) => fleet.credentials.load_from_pki_folder().await?,
        };
        let (host, etcdctl) = chosen?;
        access.login.take_if(|_| has_user(arguments));
        // A member that serves both protocols sees the certificate, and so the user, only with TLS.
        let deployed = fleet.last_facts(host).await.and_then(|facts| as_deployed(host, &facts));
        let has_tls = !access.certificate.is_empty() && deployed.as_ref().unwrap_or(host).tls.serves_https();
        let called = |host: &Host| {
            let mut host = host.clone();
            if has_tls && host.tls.clients == ClientSchemes::Both {
                host.tls.clients = ClientSchemes::Https;
            }
            host
        };
        let running = fleet.facts_cache.with_observed_endpoints(host).await;
        if advertised_url(&running) != advertised_url(host)
            || fleet.last_facts(host).await.is_some_and(|facts| has_moved(host, &facts))
        {
            // The change may not have reached all members, so only their hosts know where the other members serve.
            join_all(fleet.inventory.hosts.iter().map(|host| fleet.facts(host))).await;
        }
        // A host that cannot be asked may serve any cluster. But `endpoint health` has to report a member that is down.
        let includes_unknown = others.is_empty() && calls_each_endpoint(arguments);
        let is_endpoint = |name: &str| {
            if clusters.is_known(name) { !others.contains(&name) } else { includes_unknown || name == host.name }
        };
        let endpoints = fleet.inventory.hosts.iter().filter(|host| is_endpoint(&host.name));
        let all = join_all(endpoints.map(|host| fleet.facts_cache.with_observed_endpoints(host))).await;
        let mut setup = Setup {
            endpoints: all.iter().map(|host| advertised_url(&called(host))).collect(),
            own: own_address(&called(&running)).url(),
            ca: descriptor_path(&access.ca, 3),
            certificate: descriptor_path(&access.certificate, 4),
            key: descriptor_path(&access.key, 5),
        };
        // The inventory may lack the leader's host. With two clusters, the known leader may be that of the other one.
        if needs_leader(arguments)
            && others.is_empty()
            && let Some(url) = Box::pin(leader_url(&fleet.clients, &fleet.health_cache)).await
        {
            setup.endpoints = vec![url];
        }
        let is_installed_by_others = !etcdctl.starts_with(&format!("{}/releases/", host.paths.install));
        let script = script(&etcdctl, is_installed_by_others, arguments, &variables(arguments, &setup), &access);
        let connection = fleet.connection(host).await?;
        // The administrator's key must not go to a host with an unverified host key.
        connection.check_trust().map_err(TaskError::from)?;
        let is_recorded = self.record_command_start(host, &warn).await;
        let stream = if may_print_secrets(arguments) {
            connection.stream_secrets("etcdctl", &script).await
        } else {
            connection.stream("etcdctl", &script).await
        };
        let mut stream = stream.map_err(TaskError::from)?;
        stream.feed(std::io::Cursor::new(credentials_input::input(&access)).chain(stdin)).await;
        let timeout = || not_started(host, "it said nothing in time");
        let first =
            tokio::time::timeout(PREPARATION, wait_until_ready(&mut stream, host)).await.map_err(|_| timeout())??;
        if !write(Said::Out(first.into())).await? {
            return Ok(ExitStatus::Done);
        }
        while let Some(said) = stream.next().await.map_err(TaskError::from)? {
            // If stdout is closed, as by `| head -1`, returning ends etcdctl.
            if !write(said).await? {
                return Ok(ExitStatus::Done);
            }
        }
        if let Some(error) = stream.input_error() {
            warn(&format!("stdin could not be read to its end, so etcdctl has not got all of it: {error}"));
        }
        let Some(status) = stream.status() else {
            return Err(failed(format!("host `{}` did not say how etcdctl ended", host.name), None).into());
        };
        let code = u8::try_from(status).unwrap_or(u8::MAX);
        if is_recorded {
            self.record_command_end(host, code, &warn).await;
        }
        Ok(if code == 0 { ExitStatus::Done } else { ExitStatus::Command(code) })
    }
}

/// Returns the hosts that etcdctl has to leave out. Fails if it could still reach two clusters.
fn list_hosts_of_other_clusters<'a>(
    clusters: &'a HostClusters,
    on: Option<&str>,
    arguments: &[String],
) -> Result<Vec<&'a str>, TaskError> {
    let Some(others) = clusters.other_hosts(on) else {
        let hint = "`--on HOST` runs etcdctl against the cluster of that host; `etcd-ha explain` shows how to keep one";
        return Err(TaskError::problem(ExitStatus::Refused, clusters.describe(), hint));
    };
    if !others.is_empty() && uses_member_list(arguments) {
        let hint = "omit `--cluster`, since the member list may still have the hosts of the other cluster";
        return Err(TaskError::problem(ExitStatus::Refused, clusters.describe(), hint));
    }
    Ok(others)
}

/// The path at which etcdctl reads `content` from the file descriptor `number`. Empty if there is no content.
fn descriptor_path(content: &str, number: u8) -> String {
    if content.is_empty() { String::new() } else { format!("/proc/self/fd/{number}") }
}

/// Whether the last deploy has given the member another URL for clients.
fn has_moved(host: &Host, facts: &HostFacts) -> bool {
    let Some(Undo::To { previous, .. }) = facts.spec_state().map(|state| &state.undo) else { return false };
    advertised_url(&previous.spec.applied_to(host)) != advertised_url(host)
}

/// Asks the members for their clusters. To save time, it meanwhile observes the host that most likely runs etcdctl.
async fn observe_clusters(fleet: &Fleet, on: Option<&str>) -> HostClusters {
    let likely_host = fleet.inventory.hosts.iter().find(|host| on.is_none_or(|name| host.name == name));
    let observation = OptionFuture::from(likely_host.map(|host| fleet.facts(host)));
    let (clusters, _) = tokio::join!(HostClusters::observe(fleet), observation);
    clusters
}

/// Chooses a host that is not `excluded`, and the path of its etcdctl.
async fn choose<'a>(fleet: &'a Fleet, on: Option<&str>, excluded: &[&str]) -> Result<(&'a Host, String), TaskError> {
    let candidates = fleet.inventory.hosts.iter().filter(|host| on.is_none_or(|name| host.name == name));
    let candidates = candidates.filter(|host| !excluded.contains(&host.name.as_str()));
    let mut answers: FuturesOrdered<_> =
        candidates.map(|host| async move { (host, fleet.facts(host).await) }).collect();
    let mut problems = Vec::new();
    while let Some((host, facts)) = answers.next().await {
        let etcdctl = facts.map_err(|error| (common::error::line(&error), error.hint())).and_then(|facts| {
            let etcdctl = active_etcdctl(&facts, on.is_some());
            etcdctl.map_err(|(why, hint)| (format!("host `{}`: {why}", host.name), Some(hint.to_owned())))
        });
        match etcdctl {
            Ok(etcdctl) => return Ok((host, etcdctl)),
            Err(problem) => problems.push(problem),
        }
    }
    let lines: String = problems.iter().map(|(problem, _)| format!("\n    {problem}")).collect();
    let hint = problems.into_iter().find_map(|(_, hint)| hint);
    Err(failed(format!("there is no host to run etcdctl on{lines}"), hint))
}

/// Why etcdctl cannot run on a host, and the hint.
type Unsuitable = (String, &'static str);

/// The etcdctl of the active release. `allow_down` accepts a host whose member does not run.
fn active_etcdctl(facts: &HostFacts, allow_down: bool) -> Result<String, Unsuitable> {
    let ours = facts.generation().and_then(Generation::release_folder).map(|release| format!("{release}/etcdctl"));
    let found = facts.service.started.as_ref().and_then(|process| process.etcdctl.clone());
    let Some(etcdctl) = found.or(ours) else {
        if !facts.supervisor().uses_our_programs() {
            let hint = "install one on the host, or run your own with `etcd-ha connect tunnel`";
            return Err(("its member is not taken over, and no etcdctl was found beside it".to_owned(), hint));
        }
        return Err(("no release of etcd is active there".to_owned(), "`etcd-ha explain` names the next step"));
    };
    if !allow_down && !facts.unit.runs() {
        let hint =
            "`etcd-ha explain` says how to start members; `--on HOST` runs etcdctl on a host whose member does not run";
        return Err((format!("its member does not run: {}", one_line(&facts.unit.describe())), hint));
    }
    Ok(etcdctl)
}

/// The script that runs etcdctl.
fn script(
    etcdctl: &str,
    is_installed_by_others: bool,
    arguments: &[String],
    variables: &[(&str, String)],
    access: &Access,
) -> String {
    let mut text = credentials_input::script(access);
    let _ = writeln!(
        text,
        "if [ ! -x {etcdctl} ]; then echo {etcdctl}' is not there' >&2; exit 1; fi",
        etcdctl = quote(etcdctl)
    );
    if is_installed_by_others {
        text += &ForeignEtcdctlScript { etcdctl: &etcdctl }.text();
    } else {
        let _ = writeln!(text, "{OPEN_ETCDCTL}open_etcdctl {}", quote(etcdctl.trim_end_matches("/etcdctl")));
    }
    for (name, value) in variables {
        let _ = writeln!(text, "export {name}={}", quote(value));
    }
    let words: Vec<String> = arguments.iter().map(|word| quote(word)).collect();
    let program = if is_installed_by_others { "$as /proc/self/fd/6" } else { "$OPENED" };
    // Some shells set close-on-exec for descriptors that `exec` opened, so each is passed on explicitly.
    let _ = write!(text, "echo {READY}\nexec {program} {} 3<&3 4<&4 5<&5 6<&6", words.join(" "));
    text
}

/// Waits until the script runs etcdctl. Returns the output of etcdctl that was received by then.
async fn wait_until_ready(stream: &mut Stream, host: &Host) -> Result<Vec<u8>, Error> {
    let (mut out, mut errors) = (Vec::new(), Vec::new());
    while let Some(said) = stream.next().await.map_err(TaskError::from)? {
        match said {
            Said::Out(bytes) => out.extend_from_slice(&bytes),
            Said::Err(bytes) => errors.extend_from_slice(&bytes),
        }
        if let Some(end) = out.iter().position(|byte| *byte == b'\n') {
            if &out[..end] == READY.as_bytes() {
                return Ok(out.split_off(end + 1));
            }
            break;
        }
        if out.len() + errors.len() > MAX_PREAMBLE {
            break;
        }
    }
    let message = one_line(&String::from_utf8_lossy(&[errors, out].concat()));
    Err(not_started(host, &message).into())
}

fn not_started(host: &Host, why: &str) -> TaskError {
    let problem = format!("host `{}`: etcdctl could not be started: {why}", host.name);
    let hint = "`etcd-ha plan` says what the host lacks; `--on HOST` takes another host";
    TaskError::problem(ExitStatus::Failed, problem, hint)
}

fn failed(problem: String, hint: Option<String>) -> TaskError {
    TaskError::Problems { problems: vec![problem], hint, exit: ExitStatus::Failed }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::host::UnitState;
    use model::host::facts::ConfigFolder;
    use model::host::{FileKind, FileState};
    use std::collections::BTreeMap;

    #[test]
    fn finds_the_active_etcdctl() {
        let facts = |release: Option<&str>, pid: u32| {
            let link = |target: &str| {
                let kind = FileKind::Link { target: target.to_owned() };
                ("bin".to_owned(), FileState { kind, mode: 0o777, owner: "root:root".to_owned() })
            };
            let active = Generation { files: release.into_iter().map(link).collect() };
            HostFacts {
                unit: UnitState {
                    active: "inactive".into(),
                    sub: "dead".into(),
                    main_pid: pid,
                    ..UnitState::default()
                },
                config: ConfigFolder {
                    active: Some("1".to_owned()),
                    generations: BTreeMap::from([("1".to_owned(), active)]),
                    ..ConfigFolder::default()
                },
                ..HostFacts::default()
            }
        };
        let ours = Some("/opt/etcd/releases/3.5.16");
        let etcdctl = || Ok("/opt/etcd/releases/3.5.16/etcdctl".to_owned());
        let down = || Err("its member does not run: inactive (dead)".to_owned());
        let no_release = || Err("no release of etcd is active there".to_owned());
        for (release, pid, allow_down, expected) in [
            (ours, 7, false, etcdctl()),
            (ours, 7, true, etcdctl()),
            (ours, 0, true, etcdctl()),
            (ours, 0, false, down()),
            (None, 7, true, no_release()),
            (None, 0, false, no_release()),
        ] {
            let found = active_etcdctl(&facts(release, pid), allow_down).map_err(|(why, _)| why);
            assert_eq!(found, expected, "{release:?} {pid} {allow_down}");
        }
    }

    #[test]
    fn script_has_no_secrets_and_quotes_every_word() {
        let access = Access {
            ca: "CA\n".to_owned(),
            certificate: "CERT\n".to_owned(),
            key: "SECRETKEY\n".to_owned().into(),
            login: None,
        };
        let arguments = ["put", "a b", "$(reboot)'", "--x"].map(str::to_owned);
        let text = script(
            "/opt/etcd/releases/3.5.16/etcdctl",
            false,
            &arguments,
            &[("ETCDCTL_CACERT", "/ca".into())],
            &access,
        );
        assert!(!text.contains("SECRETKEY") && !text.contains("CERT\n"), "{text}");
        for words in [
            "CA_SIZE=3\nCERTIFICATE_SIZE=5\nKEY_SIZE=10\n",
            "head -c \"$CA_SIZE\" >&3\nhead -c \"$CERTIFICATE_SIZE\" >&4\nhead -c \"$KEY_SIZE\" >&5\n",
            "export ETCDCTL_CACERT=/ca\n",
            "open_etcdctl /opt/etcd/releases/3.5.16\n",
        ] {
            assert!(text.contains(words), "{words:?} in {text}");
        }
        let last = text.lines().last().unwrap();
        assert_eq!(last, format!("exec $OPENED put {} {} --x 3<&3 4<&4 5<&5 6<&6", quote("a b"), quote("$(reboot)'")));
    }
}
