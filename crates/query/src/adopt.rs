//! Finds a cluster that others have set up, from one of its hosts, and describes it. Nothing is changed on any host.

mod access;
mod again;
mod assessment;
mod census;
mod differences;
mod guess;
mod initial;
mod inventory_text;
mod member;
mod process;
mod search;
#[cfg(test)]
mod survey_tests;
#[cfg(test)]
mod tests;
mod unit;
mod users;

use crate::handle::Hosts;
use access::{Answer, Credentials, ca_key, key_paths, refuse_given_login, untried};
pub use again::Completion;
pub use census::ListSource;
use census::{Census, List};
use common::boxed;
use common::error::Error;
use diagnosis::explain::Explanation;
use diagnosis::fitness::find_too_old_systemd;
use diagnosis::refusal::AdoptionObstacle;
use etcd::users::UserTable;
use etcd::version;
use futures::future::join_all;
use hosts::fleet::users::read_user_table;
use hosts::fleet::{Fleet, TaskError, V2Keys, blocking, find_v2_keys, read_cluster_from_database};
use hosts::host::{Connection, HostError};
use initial::initial_cluster_id;
use inventory_text::{Given, for_ssh, inventory_text};
pub use inventory_text::{Keys, key, text};
use member::Member;
pub use member::{FILE_OPTIONS, Source};
use model::cluster::found_version::prevailing_version;
use model::cluster::health::ClusterHealth;
use model::desired::upgrade::Runs;
use model::host::HostFacts;
use model::inventory::{DocumentError, Host, Inventory, Tls};
use model::users::gateway::{find_gateway_collisions, list_present_gateway_names};
use operations::files::parse_inventory;
use report::one_line;
use search::Visit;
use semver::Version;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use time::OffsetDateTime;

const LIST_OF_OPTIONS: &str = "no database can be read, so the members are those of the first start (`initial-cluster`). If others have \
    joined since, delete the new inventory and its PKI folder, and adopt from one of their hosts";

/// What the user says about the cluster.
pub struct Search {
    /// The inventory to write.
    pub path: PathBuf,
    /// The inventory's keys that come from the command line.
    pub keys: Keys,
    /// The port for clients of the member, if the host has several.
    pub client_port: Option<u16>,
    /// The unit of the member, if the host has several.
    pub unit: Option<String>,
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
    /// In the inventory's order.
    pub members: Vec<Described>,
    pub list_source: ListSource,
    /// Why it cannot be taken over.
    pub read_only: Option<String>,
    /// Whether a host has a systemd with which etcd-ha cannot manage its member.
    pub has_old_systemd: bool,
    /// Whether the members have certificates, and the PKI folder lacks the key of their CA.
    pub lacks_ca_key: bool,
    /// Whether etcd's authentication keeps this machine from the keys.
    pub is_denied: bool,
    /// The host and the path of a CA key that was not copied.
    pub ca_key: Option<(String, String)>,
    pub risks: Vec<String>,
    pub changes: Vec<String>,
}

/// What the inventory does not say about a member.
pub struct Described {
    pub version: Option<Version>,
    /// The user as which it runs.
    pub user: String,
    pub source: Source,
}

/// The version for the inventory of members that run this one.
fn version_for(runs: &Version, is_read_only: bool) -> Result<Version, TaskError> {
    match (version::supported(runs), version::series(runs)) {
        (Ok(()), _) => Ok(runs.clone()),
        _ if version::is_unknown(runs) => Ok(runs.clone()),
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
        parse_inventory(&self.path, text).or_else(|_| parse_inventory(&unwritten, text))
    }
}

impl Hosts {
    /// Describes the cluster of the member on this one host, and writes its PKI folder into `pki`.
    ///
    /// # Errors
    /// No member can be found or described.
    #[boxed(?Send)]
    pub async fn adopt(&self, search: &Search, pki: &Path) -> Result<Adoption, Error> {
        let mut census =
            Census { search, first: &self.fleet, fleets: Vec::new(), visits: BTreeMap::new(), answer: None };
        let adoption = Box::pin(self.adopt_with(&mut census, pki)).await;
        join_all(census.fleets.iter().map(|fleet| fleet.close())).await;
        adoption
    }

    /// The diagnosis of the cluster with this inventory, with the logins that these hosts have had.
    ///
    /// # Errors
    /// There are no certificates to ask the members with.
    pub async fn explain_for(&self, inventory: Inventory) -> Result<Explanation, TaskError> {
        let hosts = Self::new(Arc::new(inventory), self.fleet.reporter.clone(), self.fleet.options.clone());
        let explanation = hosts.explain(None).await;
        hosts.close().await;
        explanation
    }

    async fn adopt_with(&self, census: &mut Census<'_>, pki: &Path) -> Result<Adoption, Error> {
        let (search, Some(host)) = (census.search, self.fleet.inventory.hosts.first()) else {
            return Err(TaskError::Interrupted.into());
        };
        let list = census.list(Visit::of(self.fleet.connection(host).await?, &host.address).await?).await?;
        let has_login = self.fleet.inventory.auth.is_some();
        if has_login && let Some(answer) = &census.answer {
            require_accepted_login(answer)?;
        }
        let is_denied = census.answer.as_ref().is_some_and(|answer| answer.report.denied);
        let found = census.members(&list)?;
        let mut credentials = credentials(census.answer.as_ref(), &found).await?;
        let key_on_host = take_ca_key(search, &found, &mut credentials).await?;
        let runs = cluster_version(&found, &list).await?;
        let members: Vec<Member> = found.into_iter().map(|(member, _)| member.running(&runs)).collect();
        require_same_tls(&members)?;
        let read = || members.iter().filter(|member| member.source.is_read());
        let read_only = read().find_map(|member| Some(format!("`{}` {}", member.name(), member.why_read_only()?)));
        let version = version_for(&runs, read_only.is_some())?;
        let cluster_id = list
            .cluster
            .or_else(|| read().find_map(|member| Some(member.process.identity?.cluster)))
            .or_else(|| read().next().map(initial_cluster_id))
            .unwrap_or_default();
        let draft = Given {
            keys: &search.keys,
            cluster_id,
            version: &version,
            ca: credentials.ca.as_deref(),
            enables_v2: false,
        };

        // The inventory has to lead to the members by itself.
        let mut inventory = search.parse(&inventory_text(&members, &draft))?;
        inventory.pki.dir = pki.to_owned();
        inventory.hosts.retain(|host| read().any(|member| member.name() == host.name));
        credentials.files.write(pki)?;
        let fleet = self.connect_by_draft(census, inventory).await?;
        let hosts = &fleet.inventory.hosts;
        let facts =
            join_all(hosts.iter().map(|host| fleet.facts(host))).await.into_iter().collect::<Result<Vec<_>, _>>()?;
        let (v2_keys, unread_v2_keys) = search_for_v2_keys(&fleet, &facts).await?;

        // Before 3.4, the v2 API is on by default.
        let enables_v2 = v2_keys.is_some()
            && version::is_old(&runs)
            && members.iter().all(|member| !member.options.contains_key("enable-v2"));
        let mut text = inventory_text(&members, &Given { enables_v2, ..draft });
        let mut user_table = None;
        if census.answer.is_some() {
            let table = read_user_table(&fleet).await;
            let comments = users::describe_existing_users(&fleet, table.as_ref());
            user_table = table.ok();
            text = text.replacen("\nhosts:\n", &format!("\n{comments}hosts:\n"), 1);
        }
        let inventory = search.parse(&text)?;
        // The absence of a refusal does not tell: a stopped member refuses no client, and a running one accepts root's certificate.
        let has_auth = match &user_table {
            Some(table) => Some(table.is_auth_enabled),
            None if has_login || is_denied => Some(true),
            None => users::is_auth_enabled_in_data(&fleet).await,
        };
        let mut risks = assessment::risks(&members, &runs, v2_keys.as_ref(), has_auth, OffsetDateTime::now_utc());
        if list.source == ListSource::Options {
            risks.insert(0, LIST_OF_OPTIONS.to_owned());
        }
        risks.extend(unread_v2_keys);
        risks.extend(describe_gateway_collisions(&inventory, hosts, &facts, user_table, has_auth));
        risks.extend(inventory.warn_of_single_member());
        risks.extend(inventory.warnings.iter().cloned());
        let old_systemd = object_to_old_systemd(hosts, &facts);
        let has_old_systemd = old_systemd.is_some();
        if let Some(obstacle) = old_systemd {
            risks.insert(0, obstacle.to_string());
        }
        let read: Vec<_> = read()
            .zip(facts)
            .filter_map(|(member, facts)| Some((member, inventory.host(member.name())?, facts)))
            .collect();
        let changes = if read_only.is_some() || has_old_systemd || version::is_unknown(&runs) {
            Vec::new()
        } else {
            assessment::changes(&read, &inventory, &runs)
        };
        let lacks_ca_key = !credentials.files.ca.is_empty() && credentials.files.ca_key.is_empty();
        let members = members.iter().map(describe).collect();
        Ok(Adoption {
            text,
            inventory,
            members,
            list_source: list.source,
            read_only,
            has_old_systemd,
            lacks_ca_key,
            is_denied,
            ca_key: key_on_host,
            risks,
            changes,
        })
    }

    /// Returns a fleet for the draft of the inventory. Fails if a member that has answered before does not answer that fleet.
    async fn connect_by_draft(&self, census: &mut Census<'_>, inventory: Inventory) -> Result<Arc<Fleet>, Error> {
        let fleet = Arc::new(Fleet::new(Arc::new(inventory), self.fleet.reporter.clone(), self.fleet.options.clone()));
        census.fleets.push(fleet.clone());
        let certificates = fleet.controller.pki().await?;
        blocking(move || certificates.persist()).await??;
        fleet.controller.forget_pki().await;
        if let Some(answer) = &census.answer {
            require_answer(
                &*fleet.get_health_not_older_than(None).await?,
                &answer.member,
                self.fleet.inventory.auth.is_some(),
            )?;
        }
        Ok(fleet)
    }
}

/// Searches one host with data for v2 keys, if possible one whose member runs. The text is a warning that the search has failed.
async fn search_for_v2_keys(
    fleet: &Fleet,
    facts: &[Arc<HostFacts>],
) -> Result<(Option<V2Keys>, Option<String>), TaskError> {
    let with_data = fleet.inventory.hosts.iter().zip(facts).filter(|(_, facts)| facts.has_data());
    let Some((host, facts)) = with_data.min_by_key(|(_, facts)| !facts.unit.ready()) else { return Ok((None, None)) };
    match find_v2_keys(fleet.at(host)).await {
        Ok(keys) => Ok((keys, None)),
        Err(error) if facts.unit.ready() || error.is_output_logged() => Err(error),
        // Its files may be the reason why it is down.
        Err(error) => {
            Ok((None, Some(format!("it may have v2 keys, which no backup has: {}", common::error::line(&error)))))
        }
    }
}

fn object_to_old_systemd(hosts: &[Host], facts: &[Arc<HostFacts>]) -> Option<AdoptionObstacle> {
    hosts.iter().zip(facts).find_map(|(host, facts)| {
        let version = find_too_old_systemd(facts)?;
        Some(AdoptionObstacle::OldSystemd { host: host.name.clone(), version })
    })
}

/// Describes each user as which the HTTP gateway could act. `user_table` is `None` if etcd's users could not be read.
fn describe_gateway_collisions(
    inventory: &Inventory,
    hosts: &[Host],
    facts: &[Arc<HostFacts>],
    user_table: Option<UserTable>,
    has_auth: Option<bool>,
) -> Vec<String> {
    let gateway_names = list_present_gateway_names(hosts.iter().zip(facts.iter().map(AsRef::as_ref)));
    let known_users =
        user_table.unwrap_or(UserTable { is_auth_enabled: has_auth == Some(true), ..UserTable::default() });
    let collisions = find_gateway_collisions(inventory, gateway_names, Some(&known_users));
    collisions.iter().map(ToString::to_string).collect()
}

fn describe(Member { process, source, .. }: &Member) -> Described {
    let user = if process.user.is_empty() && source.is_read() { "root" } else { &process.user };
    Described { version: process.started.version.clone(), user: one_line(user), source: source.clone() }
}

/// The release that the cluster runs or, if no host has a program for its data, the newest release of that minor version.
async fn cluster_version(found: &[(Member, Option<Connection>)], list: &List) -> Result<Version, TaskError> {
    let program = |(member, _): &(Member, _)| {
        Some(Runs { version: member.process.started.version.clone()?, answers: member.process.runs() })
    };
    let mut programs: Vec<Runs> = found.iter().filter_map(program).collect();
    let mut agreed = list.version.clone();
    if list.source == ListSource::Answer {
        let told = agreed.take().map(|version| Runs { version, answers: true });
        programs.extend(told.filter(|told| !programs.contains(told)));
    }
    if programs.iter().any(|other| !other.answers || other.version.minor != programs[0].version.minor) {
        for (member, connection) in found {
            let Some(connection) = connection else { continue };
            let stored = match read_cluster_from_database(connection, &member.process.data).await {
                Err(HostError::OutputLogged { .. }) if list.source == ListSource::Answer => None,
                stored => stored?,
            };
            agreed = agreed.max(stored.and_then(|stored| stored.version));
        }
    }
    let of_data = || agreed.as_ref().map(|minor| version::series(minor).map_or(minor, |series| &series.newest).clone());
    let runs = prevailing_version(&programs, agreed.as_ref())
        .or_else(of_data)
        .ok_or_else(|| TaskError::refused(AdoptionObstacle::NoVersion))?;
    Ok(Version::new(runs.major, runs.minor, runs.patch))
}

/// The files with which a member has answered, or else those that it should accept.
async fn credentials(
    answer: Option<&Answer>,
    found: &[(Member, Option<Connection>)],
) -> Result<Credentials, TaskError> {
    if let Some(answer) = answer {
        return Ok(answer.credentials.clone());
    }
    for (member, connection) in found.iter().filter_map(|(member, connection)| Some((member, connection.as_ref()?))) {
        if let Some(credentials) = untried(connection, member).await? {
            return Ok(credentials);
        }
    }
    Err(TaskError::refused(AdoptionObstacle::NoCaCertificate))
}

/// Copies the CA key if the user wants that. Otherwise it is not even read: returns where it seems to be.
async fn take_ca_key(
    search: &Search,
    found: &[(Member, Option<Connection>)],
    credentials: &mut Credentials,
) -> Result<Option<(String, String)>, TaskError> {
    let usual = credentials.ca.as_deref().map(key_paths).map(Vec::from).unwrap_or_default();
    let Some(given) = &search.ca_key else {
        let on = |member: &Member| {
            Some((member.name().to_owned(), usual.iter().find(|path| member.process.beside.contains(*path))?.clone()))
        };
        return Ok(found.iter().filter(|(member, _)| member.source.is_read()).find_map(|(member, _)| on(member)));
    };
    let (paths, hosts) =
        (given.clone().map_or(usual, |path| vec![path]), found.iter().flat_map(|(_, connection)| connection));
    credentials.files.ca_key = ca_key(hosts, &paths, &credentials.files.ca).await?;
    Ok(None)
}

/// The inventory has one `tls` for all hosts.
fn require_same_tls(members: &[Member]) -> Result<(), TaskError> {
    let tls = |member: &Member| Tls { files: None, ..member.tls(None) };
    match members.windows(2).find(|pair| tls(&pair[0]) != tls(&pair[1])) {
        Some([one, other]) => Err(TaskError::refused(AdoptionObstacle::TlsDiffers {
            one: one.name().to_string(),
            other: other.name().to_string(),
        })),
        _ => Ok(()),
    }
}

/// Fails if the member refuses the login that the user has given. Without a leader no login succeeds, so that proves nothing.
fn require_accepted_login(Answer { report, .. }: &Answer) -> Result<(), TaskError> {
    match &report.members {
        Err(error) if error.is_denied() && report.status.leader.is_some() => Err(refuse_given_login(error)),
        _ => Ok(()),
    }
}

/// Fails unless the member that has answered before does so at the inventory's address.
fn require_answer(health: &ClusterHealth, name: &str, has_login: bool) -> Result<(), TaskError> {
    let can_tell = !has_login || health.leader().is_some();
    if has_login
        && can_tell
        && let Some(denial) = health.denial()
    {
        return Err(refuse_given_login(&denial));
    }
    match health.member(name).map(|member| &member.probe.report) {
        Some(Err(error)) if error.is_denied() && has_login && can_tell => Err(refuse_given_login(error)),
        // The demand for a password is an answer, too. The diagnosis reports it.
        Some(Err(error)) if error.is_denied() => Ok(()),
        Some(Err(source)) if can_tell => Err(TaskError::Member { member: name.to_owned(), source: source.clone() }),
        _ => Ok(()),
    }
}
