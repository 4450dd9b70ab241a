//! The versions of etcd that the members run.

use crate::cluster::Cluster;
use crate::cluster::health::ClusterHealth;
use crate::desired::upgrade::Runs;
use crate::host::HostFacts;
use crate::inventory::Host;
use semver::Version;

/// The version of the member on a host. If it does not answer but has data, this is the version of its active release.
#[must_use]
pub fn member_version(host: &str, members: Option<&ClusterHealth>, facts: Option<&HostFacts>) -> Option<Runs> {
    let member = members.and_then(|members| members.member(host));
    let said = member.and_then(|member| member.probe.report.as_ref().ok()?.status.version.parse().ok());
    if let Some(version) = said {
        return Some(Runs { version, answers: true });
    }
    let facts = facts.filter(|facts| facts.data.is_some())?;
    let found = facts.service.started.as_ref().filter(|_| !facts.supervisor().uses_our_programs());
    let version = found.and_then(|started| started.version.clone()).or_else(|| facts.active_version())?;
    Some(Runs { version, answers: false })
}

impl Cluster<'_> {
    /// The members' versions, with their hosts. A member is left out if neither it nor its host answers.
    fn versions_by_host(&self) -> impl Iterator<Item = (&Host, Runs)> {
        let found = self.found_version();
        self.inventory.hosts.iter().filter_map(move |host| {
            let facts = self.node(host).facts().required().ok();
            let mut runs = member_version(&host.name, self.members.as_deref(), facts)?;
            // The program of another unit may never have run with this data.
            if let Some(found) = &found
                && !runs.answers
                && facts.is_some_and(|facts| !facts.supervisor().uses_our_programs())
            {
                runs.version.clone_from(found);
            }
            Some((host, runs))
        })
    }

    /// The members' versions.
    #[must_use]
    pub fn versions(&self) -> Vec<Runs> {
        self.versions_by_host().map(|(_, runs)| runs).collect()
    }

    /// The members that are to get a later minor version, with their hosts. Those that crash are left out, since the new files may
    /// repair them, and so are all if none answers.
    pub fn before_next_minor(&self) -> impl Iterator<Item = (&Host, Runs)> {
        let (desired, served) = (&self.inventory.version, self.answering().next().is_some());
        let crashes = |host: &Host| self.node(host).facts().is_known_and(|facts| facts.unit.keeps_crashing());
        self.versions_by_host().filter(move |(host, Runs { version, answers })| {
            (version.major, version.minor) < (desired.major, desired.minor) && (*answers || (served && !crashes(host)))
        })
    }

    /// The versions of the members that answer.
    pub fn answering(&self) -> impl Iterator<Item = Version> {
        let reports = self.members.iter().flat_map(|members| members.reports());
        reports.filter_map(|(_, report)| report.status.version.parse().ok())
    }

    /// Whether the rollback of a host's last change would lead to an earlier minor version.
    #[must_use]
    pub fn keeps_earlier_minor(&self) -> bool {
        self.observed().any(|(_, facts)| {
            let kept = facts.config.fallback.as_ref().or(facts.config.previous.as_ref());
            let kept_version = kept.and_then(|generation| facts.version_of(generation));
            kept_version.zip(facts.active_version()).is_some_and(|(kept, active)| kept.minor < active.minor)
        })
    }

    /// The minor version that the data requires. If neither a member nor a database tells it, the hosts' files do: the cluster
    /// version rises seconds after the last member has become healthy with a new minor version.
    #[must_use]
    pub fn version_of_data(&self) -> Option<Version> {
        if self.agreed_version.is_some() || self.answering().next().is_some() {
            return self.agreed_version.clone();
        }
        let with_data = self.observed().filter(|(_, facts)| facts.has_wal());
        let confirmed_versions = with_data.filter_map(|(_, facts)| {
            let confirmed = facts.config.fallback.as_ref().or(facts.config.active.as_ref())?;
            facts.version_of(confirmed)
        });
        let lowest = confirmed_versions.min()?;
        Some(Version::new(lowest.major, lowest.minor, 0))
    }

    /// Whether the cluster version matters: a member runs another minor version than the inventory's, or a rollback
    /// or the program of another unit would lead to one.
    #[must_use]
    pub fn has_other_minors(&self) -> bool {
        let other = |version: &Version| version.minor != self.inventory.version.minor;
        let kept = self.observed().flat_map(|(_, facts)| {
            let names = [&facts.config.active, &facts.config.fallback, &facts.config.newer, &facts.config.previous];
            names.into_iter().flatten().filter_map(|name| facts.version_of(name))
        });
        let programs = self.observed().filter_map(|(_, facts)| facts.service.started.as_ref()?.version.clone());
        self.answering().next().is_some() && self.answering().chain(kept).chain(programs).any(|version| other(&version))
    }
}
