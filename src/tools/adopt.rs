//! Finds a cluster that others have set up, from one of its hosts, and describes it. Nothing is changed on any host.

mod access;
mod assessment;
mod inventory_text;
mod member;
mod process;
#[cfg(test)]
mod tests;

use super::hosts::Hosts;
use crate::cluster::health::ClusterHealth;
use crate::fleet::{Fleet, TaskError, blocking};
use crate::host::{Connection, STARTED, Script, UNTRUSTED, with_parameters};
use crate::inventory::{DocumentError, Inventory, Tls};
use crate::report::one_line;
use access::{Called, ca_key, call, key_paths, needs_password};
use common::boxed;
use common::error::{Error, ExitStatus, Explain as _, line};
use etcd::client::Listed;
use etcd::version;
use futures::future::join_all;
use inventory_text::{Given, for_ssh, inventory_text};
pub use inventory_text::{Keys, key, text};
use member::{FILE_OPTIONS, Member, public_url};
use process::{Process, Survey};
use semver::Version;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use time::OffsetDateTime;

/// What the user says about the cluster.
pub struct Search {
    /// The inventory to write.
    pub path: PathBuf,
    /// The inventory's keys that come from the command line.
    pub keys: Keys,
    /// The port for clients of the member, if the host has several.
    pub client_port: Option<u16>,
    /// The destinations of SSH for members, by name, where those are not their addresses.
    pub destinations: BTreeMap<String, String>,
    /// Whether to copy the CA key, and its path if it is not beside the CA certificate.
    pub ca_key: Option<Option<String>>,
}

/// A cluster that was found.
pub struct Adoption {
    /// The text of its inventory.
    pub text: String,
    pub inventory: Inventory,
    pub health: Arc<ClusterHealth>,
    /// The newest version that a member runs.
    pub runs: Version,
    /// The user as which each member runs, in the inventory's order.
    pub users: Vec<String>,
    /// Why it cannot be taken over.
    pub read_only: Option<String>,
    /// The host and the path of a CA key that was not copied.
    pub ca_key: Option<(String, String)>,
    pub risks: Vec<String>,
    pub changes: Vec<String>,
}

/// Runs a function of `survey.sh`.
async fn ask(connection: &Connection, call: &str) -> Result<String, TaskError> {
    let text = with_parameters(&[], &[STARTED, UNTRUSTED, include_str!("adopt/survey.sh"), call, "\n"].concat());
    Ok(String::from_utf8_lossy(&connection.run(Script::read_only("look for etcd", &text)).await?).into_owned())
}

/// The member on a host that `is_it` accepts. `None` if there is none.
async fn find(
    connection: &Connection,
    ssh: &str,
    is_it: impl Fn(&Member) -> bool,
) -> Result<Option<Member>, TaskError> {
    let survey = Survey::read(&ask(connection, "survey").await?);
    let declined = |(name, tool): (&str, &str)| {
        TaskError::refused(format!("the etcd on `{ssh}` belongs to {name}"), format!("use {tool} for it"))
    };
    let built_in = survey.product();
    let unreadable =
        |problem: String| TaskError::problem(ExitStatus::Failed, format!("etcd on `{ssh}`: {problem}"), "put it back");
    let members: Result<Vec<Member>, String> =
        survey.processes.into_iter().map(|process| Member::new(ssh, process)).collect();
    let mut members: Vec<Member> = members.map_err(unreadable)?.into_iter().filter(is_it).collect();
    if members.len() > 1 {
        let ports: Vec<String> = members.iter().map(|member| member.client().1.to_string()).collect();
        let problem = format!("`{ssh}` has several members, with the client ports {}", ports.join(", "));
        return Err(TaskError::problem(ExitStatus::Usage, problem, "choose one with `--client-port PORT`"));
    }
    let Some(mut member) = members.pop() else { return built_in.map_or(Ok(None), |product| Err(declined(product))) };
    if let Some(product) = member.process.product() {
        return Err(declined(product));
    }
    require_adoptable(&member.process, ssh)?;
    let files = FILE_OPTIONS
        .iter()
        .filter_map(|option| Some(ssh::quote(&format!("{option}={}", member.options.get(*option)?))));
    let call = format!("certificates {} {}", member.process.started.pid, files.collect::<Vec<_>>().join(" "));
    for (key, value) in ask(connection, &call).await?.lines().filter_map(|line| line.split_once(' ')) {
        member.process.read(key, value);
    }
    Ok(Some(member))
}

fn require_adoptable(process: &Process, ssh: &str) -> Result<(), TaskError> {
    if process.is_ours {
        let hint = "use the inventory and the PKI folder with which it was deployed";
        return Err(TaskError::refused(format!("etcd-ha manages the member on `{ssh}` already"), hint));
    }
    if process.data.is_empty() {
        return Err(TaskError::refused(
            format!("the member on `{ssh}` has its data only inside its container"),
            "give the container a volume for it",
        ));
    }
    Ok(())
}

/// The version for the inventory of members that run this one.
fn version_for(runs: &Version, is_read_only: bool) -> Result<Version, TaskError> {
    match (version::supported(runs), version::series(runs)) {
        (Ok(()), _) => Ok(runs.clone()),
        _ if version::is_old(runs) => {
            Ok(if runs.minor == 3 && !is_read_only { version::oldest() } else { runs.clone() })
        }
        (Err(_), Some(series)) => Ok(series.newest.clone()),
        (Err(finding), None) => Err(finding.into()),
    }
}

impl Search {
    /// The inventory that leads to a host.
    ///
    /// # Errors
    /// An address or a key is invalid.
    pub fn inventory_of(&self, address: &str) -> Result<Inventory, DocumentError> {
        // An IPv6 address is no name.
        self.parse(&for_ssh(&address.replace(':', "-").replace("--", "-0-"), address, &self.keys))
    }

    fn parse(&self, text: &str) -> Result<Inventory, DocumentError> {
        let unwritten = PathBuf::from(format!("{} (not written)", self.path.display()));
        Inventory::parse(&self.path, text).or_else(|_| Inventory::parse(&unwritten, text))
    }
}

impl Hosts {
    /// Describes the cluster of the member on this one host, and writes its PKI folder into `pki`.
    ///
    /// # Errors
    /// A member cannot be found, called or described.
    #[boxed(?Send)]
    pub async fn adopt(&self, search: &Search, pki: &Path) -> Result<Adoption, Error> {
        let mut fleets = Vec::new();
        let adoption = Box::pin(self.adopt_with(search, pki, &mut fleets)).await;
        join_all(fleets.iter().map(|fleet| fleet.close())).await;
        adoption
    }

    /// `fleets` gets those that have to be closed.
    async fn adopt_with(&self, search: &Search, pki: &Path, fleets: &mut Vec<Arc<Fleet>>) -> Result<Adoption, Error> {
        let mut fleet_of = |inventory: Inventory| {
            let fleet =
                Arc::new(Fleet::new(Arc::new(inventory), self.fleet.reporter.clone(), self.fleet.options.clone()));
            fleets.push(fleet.clone());
            fleet
        };
        let (first, mut called) = self.first_member(search).await?;
        let list = called.report.members.clone().map_err(|source| match source.is_denied() {
            true => needs_password(&source),
            false => TaskError::Member { member: first.0.name().to_owned(), source },
        })?;
        let mut found = Vec::new();
        for listed in list {
            if listed.id == called.report.status.member {
                found.push((Member { listed: Some(listed), ..first.0.clone() }, first.1.clone()));
            } else {
                let ssh = destination(search, &listed)?;
                found.push(other_member(&fleet_of(search.inventory_of(&ssh)?), &ssh, listed).await?);
            }
        }
        found.sort_by(|(one, _), (other, _)| one.name().cmp(other.name()));
        let key_on_host = take_ca_key(search, &found, &mut called).await?;
        let first_runs = release_of(&called.report.status.version)?;
        let members: Vec<Member> = found.into_iter().map(|(member, _)| member.running(&first_runs)).collect();
        require_same_tls(&members)?;
        let read_only =
            members.iter().find_map(|member| Some(format!("`{}` {}", member.name(), member.why_read_only()?)));
        let version = version_for(&first_runs, read_only.is_some())?;
        let (cluster_id, ca) = (called.report.status.cluster, called.ca.as_deref());
        let draft = Given { keys: &search.keys, cluster_id, version: &version, ca, enables_v2: false };

        // The inventory has to lead to the members by itself.
        let mut inventory = search.parse(&inventory_text(&members, &draft))?;
        inventory.pki.dir = pki.to_owned();
        called.files.write(pki)?;
        let fleet = fleet_of(inventory);
        let certificates = fleet.controller.pki().await?;
        blocking(move || certificates.persist()).await??;
        fleet.controller.forget_pki().await;
        let health = fleet.standing_cluster(None).await?;
        require_answers(&health)?;
        let mut versions =
            health.reports().map(|(_, report)| release_of(&report.status.version)).collect::<Result<Vec<_>, _>>()?;
        versions.sort();
        let runs = versions.pop().unwrap_or_else(|| version.clone());
        let hosts = &fleet.inventory.hosts;
        let facts =
            join_all(hosts.iter().map(|host| fleet.facts(host))).await.into_iter().collect::<Result<Vec<_>, _>>()?;
        let v2_keys = match hosts.first() {
            Some(host) => fleet.v2_keys(host).await?,
            None => None,
        };

        // Before 3.4, the v2 API is on by default.
        let enables_v2 = v2_keys.is_some()
            && version::is_old(&runs)
            && members.iter().all(|member| !member.options.contains_key("enable-v2"));
        let version = version_for(&runs, read_only.is_some())?;
        let text = inventory_text(&members, &Given { version: &version, enables_v2, ..draft });
        let inventory = search.parse(&text)?;
        let mut risks =
            assessment::risks(&members, &runs, v2_keys.as_ref(), inventory.auth.is_some(), OffsetDateTime::now_utc());
        risks.extend(inventory.warnings.iter().cloned());
        let facts: Vec<_> = facts.iter().map(Arc::as_ref).collect();
        let changes =
            if read_only.is_some() { Vec::new() } else { assessment::changes(&members, &inventory, &facts, &runs) };
        let users = members.iter().map(|member| one_line(&member.process.user)).collect();
        Ok(Adoption { text, inventory, health, runs, users, read_only, ca_key: key_on_host, risks, changes })
    }

    async fn first_member(&self, search: &Search) -> Result<((Member, Connection), Called), TaskError> {
        let Some(host) = self.fleet.inventory.hosts.first() else { return Err(TaskError::Interrupted) };
        let connection = self.fleet.connection(host).await?;
        let has_port = |member: &Member| search.client_port.is_none_or(|port| member.client().1 == port);
        let member = find(&connection, &host.address, has_port).await?.ok_or_else(|| {
            let port = search.client_port.map(|port| format!(" with the client port {port}")).unwrap_or_default();
            let hint =
                "`adopt` reads running processes, so start the member first; `etcd-ha init` begins a new cluster";
            TaskError::problem(ExitStatus::Failed, format!("no member of etcd{port} runs on `{}`", host.address), hint)
        })?;
        let called =
            call(&connection, &member, self.fleet.controller.login().await?, self.fleet.options.call_limit).await?;
        if member.process.identity.is_some_and(|identity| identity.member != called.report.status.member) {
            let problem = format!("another member answers at the address that `{}` advertises", member.name());
            return Err(TaskError::refused(problem, "its `advertise-client-urls` has to lead to itself"));
        }
        Ok(((member, connection), called))
    }
}

fn release_of(version: &str) -> Result<Version, TaskError> {
    let unknown = |_| {
        TaskError::refused(
            format!("a member runs etcd {version}, which is no version"),
            "etcd-ha adopts etcd 3.1 and later",
        )
    };
    Version::parse(version).map(|version| Version::new(version.major, version.minor, version.patch)).map_err(unknown)
}

/// Where SSH reaches a member's host.
fn destination(search: &Search, listed: &Listed) -> Result<String, TaskError> {
    if listed.name.is_empty() {
        let problem = format!("the member {} at {} has never started", listed.id, listed.peer_urls.join(", "));
        let hint = format!("start it, or remove it with `etcdctl member remove {}`", listed.id);
        return Err(TaskError::refused(problem, hint));
    }
    let url = public_url(&listed.client_urls).or_else(|| public_url(&listed.peer_urls));
    search.destinations.get(&listed.name).cloned().or(url.map(|url| url.host().to_owned())).ok_or_else(|| {
        TaskError::refused(
            format!("the member `{}` has only addresses of its own host", listed.name),
            "etcd-ha manages one member per host",
        )
    })
}

async fn other_member(fleet: &Fleet, ssh: &str, listed: Listed) -> Result<(Member, Connection), TaskError> {
    let name = listed.name.clone();
    let Some(host) = fleet.inventory.hosts.first() else { return Err(TaskError::Interrupted) };
    let connection = fleet.connection(host).await.map_err(|error| {
        let hint = format!("`--ssh {name}=ADDRESS` names another way there; nothing is adopted without all members");
        let hint = error.hint().map_or(hint.clone(), |first| format!("{first}; {hint}"));
        TaskError::problem(error.exit(), format!("the member `{name}` cannot be reached: {}", line(&error)), hint)
    })?;
    let is_it = |member: &Member| member.process.identity.is_some_and(|identity| identity.member == listed.id);
    let member = find(&connection, ssh, is_it).await?.ok_or_else(|| {
        let hint = format!(
            "start it, or remove it with `etcdctl member remove {}`; nothing is adopted without all members",
            listed.id
        );
        TaskError::problem(ExitStatus::Unhealthy, format!("the member `{name}` does not run on `{ssh}`"), hint)
    })?;
    Ok((Member { listed: Some(listed), ..member }, connection))
}

/// Copies the CA key if the user wants that. Otherwise it is not even read: returns where it seems to be.
async fn take_ca_key(
    search: &Search,
    found: &[(Member, Connection)],
    called: &mut Called,
) -> Result<Option<(String, String)>, TaskError> {
    let usual = called.ca.as_deref().map(key_paths).map(Vec::from).unwrap_or_default();
    let Some(given) = &search.ca_key else {
        let on = |member: &Member| {
            Some((member.name().to_owned(), usual.iter().find(|path| member.process.beside.contains(*path))?.clone()))
        };
        return Ok(found.iter().find_map(|(member, _)| on(member)));
    };
    let paths = given.clone().map_or(usual, |path| vec![path]);
    for (_, connection) in found {
        if let Some(key) = ca_key(connection, &paths, &called.files.ca).await? {
            called.files.ca_key = key;
            return Ok(None);
        }
    }
    let problem = match &paths[..] {
        [] => "the cluster has no CA".to_owned(),
        paths => format!("no host has an unencrypted key of a valid CA of the cluster in `{}`", paths.join("` or `")),
    };
    let hint = "`--take-ca-key=PATH` names another file on the hosts; the cluster can be adopted without the key";
    Err(TaskError::refused(problem, hint))
}

/// The inventory has one `tls` for all hosts.
fn require_same_tls(members: &[Member]) -> Result<(), TaskError> {
    let tls = |member: &Member| Tls { files: None, ..member.tls(None) };
    match members.windows(2).find(|pair| tls(&pair[0]) != tls(&pair[1])) {
        Some([one, other]) => Err(TaskError::refused(
            format!("the members `{}` and `{}` differ in their use of TLS", one.name(), other.name()),
            "give all members the same schemes and the same `client-cert-auth` first",
        )),
        _ => Ok(()),
    }
}

fn require_answers(health: &ClusterHealth) -> Result<(), TaskError> {
    if let Some(denial) = health.denial() {
        return Err(needs_password(&denial));
    }
    for probe in health.members.iter().map(|member| &member.probe) {
        match &probe.report {
            Err(error) if error.is_denied() => return Err(needs_password(error)),
            Err(error) => return Err(TaskError::Member { member: probe.host.clone(), source: error.clone() }),
            Ok(_) => {}
        }
    }
    Ok(())
}
