//! Credentials of this machine that the members refuse. That says nothing about their health.

use super::{ClusterHealth, MemberProbe};
use common::error::{ExitStatus, Explain};
use etcd::api::UNNAMED;
use etcd::identity::ClusterId;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", prefix = "denied.")]
pub enum AccessDenial {
    /// The admin certificate has expired or is revoked, so another one was used.
    #[error("{problem}")]
    Admin { problem: String, has_ca_key: bool },
    #[error("etcd refuses the password in the inventory's `auth`")]
    Password,
    #[error("etcd takes this machine for no user with the role `root`")]
    Rights,
}

impl AccessDenial {
    /// What to do.
    #[must_use]
    pub fn remedy(&self) -> &'static str {
        match self {
            Self::Admin { has_ca_key: true, .. } => "`etcd-ha repair` issues a new one",
            Self::Admin { .. } => "replace it and its key with a new client certificate",
            Self::Password => {
                "correct the password; if the inventory is an old copy, get the current one. \
                 For a lost password, see `--without-auth` in `etcd-ha backup --help`"
            }
            Self::Rights => {
                "name such a user and the password in the inventory's `auth`, or use the PKI folder that has the members' CA. \
                 For a lost password, see `--without-auth` in `etcd-ha backup --help`"
            }
        }
    }
}

impl Explain for AccessDenial {
    fn kind(&self) -> &'static str {
        self.into()
    }

    fn hint(&self) -> Option<String> {
        Some(self.remedy().to_owned())
    }

    fn exit(&self) -> ExitStatus {
        ExitStatus::Refused
    }
}

impl ClusterHealth {
    /// All refused credentials.
    #[must_use]
    pub fn refusals(&self) -> Vec<AccessDenial> {
        self.refused_admin.iter().cloned().chain(self.refused_login()).collect()
    }

    /// The refusal by etcd's authentication. With a wrong password, the certificate may still be that of a user.
    #[must_use]
    pub fn refused_login(&self) -> Option<AccessDenial> {
        self.refuses_password().then_some(AccessDenial::Password).or_else(|| self.denial())
    }

    /// The same as sentences, each with what to do.
    #[must_use]
    pub fn refusal_lines(&self) -> Vec<String> {
        self.refusals().iter().map(|refusal| format!("{refusal}; {}", refusal.remedy())).collect()
    }

    #[must_use]
    pub fn refuses_password(&self) -> bool {
        self.reports().any(|(_, report)| report.wrong_password)
    }

    /// The refusal because of which this machine can neither read keys nor change the member list.
    #[must_use]
    pub fn denial(&self) -> Option<AccessDenial> {
        let cause = if self.refuses_password() { AccessDenial::Password } else { AccessDenial::Rights };
        self.reports().any(|(_, report)| report.denied).then_some(cause)
    }
}

/// Adds the cluster and the leader to the reports that were made without a login, as far as the others name them.
pub(super) fn complete_public(probes: &mut [MemberProbe]) {
    let statuses = || probes.iter().filter_map(|probe| Some(&probe.report.as_ref().ok()?.status));
    let cluster = statuses().map(|status| status.cluster).find(|id| *id != ClusterId(0));
    let leader = statuses().filter_map(|status| status.leader).find(|id| *id != UNNAMED);
    for status in probes.iter_mut().filter_map(|probe| Some(&mut probe.report.as_mut().ok()?.status)) {
        if status.cluster == ClusterId(0) {
            status.cluster = cluster.unwrap_or(status.cluster);
        }
        if status.leader == Some(UNNAMED) {
            status.leader = leader.or(status.leader);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::health::Verdict;
    use crate::cluster::testing::State::{self, *};
    use crate::cluster::testing::{id, probes};

    fn without_login(states: &[State], wrong_password: bool) -> ClusterHealth {
        let mut probes = probes(states);
        for report in probes.iter_mut().filter_map(|probe| probe.report.as_mut().ok()) {
            let status = &mut report.status;
            status.leader = status.leader.map(|leader| if leader == status.member { leader } else { UNNAMED });
            (status.cluster, report.wrong_password, report.denied) = (ClusterId(0), wrong_password, true);
            report.members =
                Err(etcd::api::CallError::Refused { call: "member list", message: "user name is empty".into() });
        }
        ClusterHealth::assess(probes)
    }

    #[test]
    fn a_refused_login_changes_neither_leader_nor_quorum() {
        let health = without_login(&[Follows, Leads, Follows], true);
        assert_eq!((health.verdict, health.leader()), (Verdict::Healthy, Some(id(2))));
        assert_eq!((health.refusals(), health.denial()), (vec![AccessDenial::Password], Some(AccessDenial::Password)));
        let health = without_login(&[Leads, Down, Follows], false);
        assert_eq!((health.verdict, health.refusals()), (Verdict::Degraded, vec![AccessDenial::Rights]));
        assert_eq!(ClusterHealth::assess(probes(&[Leads, Follows, Down])).refusals(), []);
    }
}
