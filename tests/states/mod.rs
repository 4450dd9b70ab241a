//! The table of broken states, from which the simulation and the lab draw.
//!
//! A state describes the first one or two hosts of the inventory, since hosts are interchangeable. The others are
//! untouched. The first and the second host are each other's *partner*: "another member" always means the partner.
//!
//! A state is set up in this order:
//!
//! 1. Clients write, the copies for [`Data::Older`] are made, a backup is taken, and clients write more.
//! 2. The database fills up, if the state says so.
//! 3. The members whose data changes are stopped, except for [`Data::DeletedOpen`]. Then the data changes.
//! 4. Those among them whose process [runs](Process::runs) are started.
//! 5. The addresses change, then the processes, and then the reach.

#![allow(dead_code, unused_imports, reason = "the simulation and the lab use different parts")]

mod lists;

pub use lists::{covering_sample, draw, one_host_states, split_units_from_pods, two_host_pairs, two_host_states};
use std::fmt;
use std::str::FromStr;

/// Defines an enum with the list of its values, and the word for each value in the text form.
macro_rules! dimension {
    ($(#[$doc:meta])* $name:ident { $($(#[$value_doc:meta])* $value:ident = $word:literal,)+ }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name { $($(#[$value_doc])* $value,)+ }

        impl $name {
            pub const ALL: &[Self] = &[$(Self::$value,)+];

            pub fn word(self) -> &'static str {
                match self { $(Self::$value => $word,)+ }
            }

            fn from_word(word: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|value| value.word() == word)
            }
        }
    };
}

dimension! {
    /// Whether the controller reaches the host.
    Reach {
        Answers = "answers",
        /// sshd is stopped, until a person starts it. etcd's ports stay open.
        NoSsh = "no-ssh",
        /// The host has no power, and never comes back.
        Dead = "dead",
    }
}

dimension! {
    /// What has happened to etcd's process.
    Process {
        /// It was left running, or started on the changed data. etcd decides what follows, such as a panic on an old log.
        Serves = "serves",
        /// SIGSTOP has stopped it, and SIGCONT would continue it.
        Frozen = "frozen",
        /// It neither answers nor makes progress, although no signal has stopped it. Only a restart helps.
        Hung = "hung",
        /// `systemctl stop` has ended it. The unit stays enabled.
        Stopped = "stopped",
        /// It was killed, and systemd has not restarted it: the unit is `failed`. Nothing but the host's other values
        /// keeps it from starting.
        FailedOnce = "failed-once",
        /// The unit was restarted, and every start fails. See [`HostState::has_port_taken`] for the cause.
        KeepsCrashing = "keeps-crashing",
    }
}

dimension! {
    /// What the data directory holds. The unit, the options and the certificates always stay the host's own.
    Data {
        Own = "own-data",
        /// An intact copy of its own data, which lacks acknowledged writes.
        Older = "older",
        /// The directory is empty.
        None = "no-data",
        /// etcd cannot open the database. The write-ahead log is intact.
        Damaged = "damaged",
        /// The directory was emptied under the process, which still has the database and the log open.
        DeletedOpen = "deleted-open",
        /// The partner's current data, which the partner has no more. If both hosts have this value, their disks are
        /// swapped. Otherwise, the host's own data is gone.
        Moved = "moved",
        /// A current copy of the partner's data, from before anything happened to that. The host's own data is gone.
        Copied = "copied",
        /// The data of an unrelated cluster with one member. The host's own data is gone.
        OtherCluster = "other-cluster",
    }
}

dimension! {
    /// The host's only IP address. The user has written it into the inventory, under the host's old name. The member
    /// list, and the host's options and certificates, still have the old one. So no call reaches a running process from
    /// outside, and a new process cannot bind its ports.
    Address {
        Own = "own-address",
        /// An address that no host has had.
        New = "new-address",
        /// The partner's old address. The partner has a new one, or this host's.
        OfPartner = "partners-address",
    }
}

dimension! {
    /// Who has installed etcd on the hosts.
    Units {
        Ours = "ours",
        /// Another tool. `adopt` wrote the inventory while the cluster was healthy, and nothing was taken over.
        Adopted = "adopted",
        /// kubeadm, as static pods. A stopped one has its manifest parked, and one that has failed waits for the kubelet.
        Pods = "pods",
    }
}

dimension! {
    /// Whether the database has reached its quota.
    Space {
        Free = "free",
        /// Old revisions fill it, and NOSPACE is raised. The live keys are few.
        Full = "full",
    }
}

/// The numbers of members.
pub const SIZES: [usize; 3] = [1, 3, 5];

impl Process {
    /// Whether a process exists, and has its files open.
    pub fn runs(self) -> bool {
        matches!(self, Self::Serves | Self::Frozen | Self::Hung)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HostState {
    pub reach: Reach,
    pub process: Process,
    pub data: Data,
    pub address: Address,
}

impl HostState {
    pub const HEALTHY: Self =
        Self { reach: Reach::Answers, process: Process::Serves, data: Data::Own, address: Address::Own };
    pub const DEAD: Self = Self { reach: Reach::Dead, ..Self::HEALTHY };

    /// Whether another program holds etcd's peer port, until a person ends that program. That is why etcd keeps
    /// crashing where neither the data nor the address prevents a start.
    pub fn has_port_taken(self) -> bool {
        let could_start = !matches!(self.data, Data::None | Data::Damaged) && self.address == Address::Own;
        self.process == Process::KeepsCrashing && could_start
    }

    /// The rule for impossible states: why no host can be in this state beside this partner. The host of a cluster with
    /// one member has no partner.
    pub fn why_impossible(self, partner: Option<Self>) -> Option<&'static str> {
        if self.reach == Reach::Dead && self != Self::DEAD {
            return Some("a dead host hides its other values");
        }
        if self.process.runs() && matches!(self.data, Data::None | Data::Damaged) {
            return Some("etcd does not run without a database that it can open");
        }
        if !self.process.runs() && self.data == Data::DeletedOpen {
            return Some("only a process keeps deleted files open");
        }
        let Some(partner) = partner else {
            let needs_partner = matches!(self.data, Data::Moved | Data::Copied) || self.address == Address::OfPartner;
            return needs_partner.then_some("there is no other member");
        };
        let partner_has_its_data = matches!(partner.data, Data::Own | Data::Older | Data::Damaged | Data::DeletedOpen);
        if self.data == Data::Moved && partner_has_its_data && partner != Self::DEAD {
            return Some("data that its member still has is copied, not moved");
        }
        if self.address == Address::OfPartner && partner.address == Address::Own {
            return Some("two hosts cannot have one address");
        }
        None
    }

    /// The words of the values that can be observed.
    pub fn words(self) -> Vec<&'static str> {
        if self.reach == Reach::Dead {
            return vec![self.reach.word()];
        }
        vec![self.reach.word(), self.process.word(), self.data.word(), self.address.word()]
    }
}

/// A broken cluster. Its text form is like `3,ours,free/stopped,older/dead`, and omits a host's healthy values.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct State {
    pub members: usize,
    pub units: Units,
    pub space: Space,
    /// The first hosts of the inventory: at most two.
    pub affected: Vec<HostState>,
}

impl State {
    /// The state of the host at this position in the inventory.
    pub fn host(&self, position: usize) -> HostState {
        self.affected.get(position).copied().unwrap_or(HostState::HEALTHY)
    }

    /// The position of an affected host's partner.
    pub fn partner_of(position: usize) -> usize {
        1 - position
    }

    /// Why no cluster can be in this state.
    pub fn why_impossible(&self) -> Option<&'static str> {
        if self.affected.len() > self.members.min(2) {
            return Some("too many hosts are affected");
        }
        let first = self.host(0);
        if self.members == 1 && self.units == Units::Pods && first == HostState::DEAD {
            return Some("no control plane is left, and only kubeadm can create one");
        }
        if self.members == 1 {
            return first.why_impossible(None);
        }
        let second = self.host(1);
        first.why_impossible(Some(second)).or(second.why_impossible(Some(first)))
    }

    /// The most commands that the way to a healthy cluster may take: three, and one for each host to replace.
    /// Those are the dead hosts, and those with another cluster's data, which only the user may give up.
    pub fn max_commands(&self) -> usize {
        3 + self.affected.iter().filter(|host| host.reach == Reach::Dead || host.data == Data::OtherCluster).count()
    }
}

impl fmt::Display for State {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{},{},{}", self.members, self.units.word(), self.space.word())?;
        let healthy_words = HostState::HEALTHY.words();
        for host in &self.affected {
            let mut words = host.words();
            words.retain(|word| !healthy_words.contains(word));
            write!(formatter, "/{}", words.join(","))?;
        }
        Ok(())
    }
}

impl FromStr for HostState {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut host = Self::HEALTHY;
        for word in text.split(',') {
            if let Some(reach) = Reach::from_word(word) {
                host.reach = reach;
            } else if let Some(process) = Process::from_word(word) {
                host.process = process;
            } else if let Some(data) = Data::from_word(word) {
                host.data = data;
            } else {
                host.address = Address::from_word(word).ok_or(format!("`{word}` is no value of a host"))?;
            }
        }
        Ok(host)
    }
}

impl FromStr for State {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let malformed = || format!("`{text}` is not like `3,ours,free/stopped,older/dead`");
        let mut parts = text.split('/');
        let cluster: Vec<&str> = parts.next().unwrap_or_default().split(',').collect();
        let [members, units, space] = cluster[..] else { return Err(malformed()) };
        let state = Self {
            members: members.parse().map_err(|_| malformed())?,
            units: Units::from_word(units).ok_or_else(malformed)?,
            space: Space::from_word(space).ok_or_else(malformed)?,
            affected: parts.map(str::parse).collect::<Result<_, _>>()?,
        };
        match state.why_impossible() {
            Some(reason) => Err(format!("`{text}` is impossible: {reason}")),
            None => Ok(state),
        }
    }
}
