//! Facts that may be unknown. A reader has to say what that means for its decision.

use crate::host::{HostFacts, HostFailure};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Something that was observed, or the reason why it was not. It has no default: unknown is not empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fact<T> {
    Known(T),
    Unknown(Reason),
}

/// Why a fact is unknown.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Reason {
    /// The host did not answer, with this error. Without one, it was not asked since its last change.
    #[error("{}", .error.clone().unwrap_or_else(|| format!("host `{host}` could not be observed")))]
    Unobserved { host: String, error: Option<String> },
    #[error("the inventory has no host for member `{0}`")]
    NoHost(String),
    /// No member answers, or they belong to different clusters.
    #[error("the member list is unknown")]
    NoMemberList,
    /// A task reads a fact without this flag in its `Needs`.
    #[error("internal error: the task does not request `{0}`")]
    NotRequested(&'static str),
}

impl<T> Fact<T> {
    /// The value if it `is_requested` by the `flag` in a task's `Needs`.
    pub fn requested(is_requested: bool, flag: &'static str, value: T) -> Self {
        if is_requested { Self::Known(value) } else { Self::Unknown(Reason::NotRequested(flag)) }
    }

    pub fn as_ref(&self) -> Fact<&T> {
        match self {
            Self::Known(value) => Fact::Known(value),
            Self::Unknown(reason) => Fact::Unknown(reason.clone()),
        }
    }

    /// The value, for a decision that needs it.
    ///
    /// # Errors
    /// It is unknown.
    pub fn required(self) -> Result<T, Reason> {
        match self {
            Self::Known(value) => Ok(value),
            Self::Unknown(reason) => Err(reason),
        }
    }

    /// Whether the value is known and passes the test.
    pub fn is_known_and(self, test: impl FnOnce(T) -> bool) -> bool {
        self.required().is_ok_and(test)
    }

    /// Whether the value is unknown or passes the test.
    pub fn is_unknown_or(self, test: impl FnOnce(T) -> bool) -> bool {
        self.required().map_or(true, test)
    }
}

/// The facts about the hosts, by name.
#[derive(Clone)]
pub struct Facts<'a> {
    observed: BTreeMap<&'a str, Arc<HostFacts>>,
    /// Why other hosts could not be observed, as far as that was tried.
    pub errors: BTreeMap<&'a str, HostFailure>,
}

impl<'a> FromIterator<(&'a str, Arc<HostFacts>)> for Facts<'a> {
    fn from_iter<I: IntoIterator<Item = (&'a str, Arc<HostFacts>)>>(observed: I) -> Self {
        Self { observed: observed.into_iter().collect(), errors: BTreeMap::new() }
    }
}

impl Facts<'_> {
    /// The facts about a host of the inventory.
    #[must_use]
    pub fn of(&self, host: &str) -> Fact<&Arc<HostFacts>> {
        match self.observed.get(host) {
            Some(facts) => Fact::Known(facts),
            None => Fact::Unknown(Reason::Unobserved {
                host: host.to_owned(),
                error: self.errors.get(host).map(|failure| failure.message.clone()),
            }),
        }
    }

    /// Replaces the facts about a host, unless they are unknown.
    pub fn replace(&mut self, host: &str, facts: Arc<HostFacts>) {
        if let Some(old) = self.observed.get_mut(host) {
            *old = facts;
        }
    }
}
