//! Ansible's groups, and the order in which their variables override each other.

use common::words::quoted;
use model::yaml::Problem;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The group of all hosts.
pub const ALL: &str = "all";
/// The most hosts that a file may have, after ranges are expanded.
const MAX_HOSTS: usize = 20_000;

pub type Variables = BTreeMap<String, String>;

#[derive(Default)]
pub struct Groups {
    groups: BTreeMap<String, Group>,
    hosts: BTreeMap<String, Host>,
}

#[derive(Default)]
pub struct Group {
    hosts: Vec<String>,
    pub children: Vec<String>,
    pub variables: Variables,
    /// Those in each `group_vars` folder that was read. They override the variables of all groups in the inventory itself.
    of_folders: Vec<Variables>,
}

#[derive(Default)]
struct Host {
    variables: Variables,
    place: Range<usize>,
}

impl Groups {
    pub fn group(&mut self, name: &str) -> &mut Group {
        self.groups.entry(name.to_owned()).or_default()
    }

    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.groups.keys().map(String::as_str)
    }

    /// Adds the hosts of a pattern such as `etcd[01:03].example.net:2222`.
    pub fn add(
        &mut self,
        group: &str,
        pattern: &str,
        mut variables: Variables,
        place: Range<usize>,
    ) -> Result<(), Problem> {
        let invalid =
            || Problem::new(format!("{} is no host, or too large a range of hosts", quoted(pattern)), place.clone());
        let (pattern, port) = without_port(pattern);
        if let Some(port) = port {
            variables.entry("ansible_port".to_owned()).or_insert_with(|| port.to_owned());
        }
        for name in expand(pattern).filter(|names| names.len() + self.hosts.len() <= MAX_HOSTS).ok_or_else(invalid)? {
            let host = self
                .hosts
                .entry(name.clone())
                .or_insert_with(|| Host { variables: Variables::new(), place: place.clone() });
            host.variables.extend(variables.clone());
            self.group(ALL).hosts.push(name.clone());
            self.group(group).hosts.push(name);
        }
        Ok(())
    }

    /// The hosts of a group and of its children, in the order of the file.
    pub fn hosts_of(&self, group: &str) -> Vec<&str> {
        let (mut queue, mut groups, mut hosts) = (vec![group], BTreeSet::new(), Vec::new());
        while let Some(name) = queue.pop() {
            if let Some(group) = self.groups.get(name).filter(|_| groups.insert(name)) {
                hosts.extend(group.hosts.iter().map(String::as_str));
                queue.extend(group.children.iter().rev().map(String::as_str));
            }
        }
        let mut seen = BTreeSet::new();
        hosts.retain(|host| seen.insert(*host));
        hosts
    }

    /// Adds the groups and hosts of a later file, whose variables override the present ones.
    pub fn merge(&mut self, later: &Self) {
        for (name, group) in &later.groups {
            let merged = self.group(name);
            merged.hosts.extend_from_slice(&group.hosts);
            merged.children.extend_from_slice(&group.children);
            merged.variables.extend(group.variables.clone());
        }
        for (name, host) in &later.hosts {
            self.hosts.entry(name.clone()).or_default().variables.extend(host.variables.clone());
        }
    }

    /// Returns the names of the variables of all groups and hosts.
    pub fn list_variable_names(&self) -> BTreeSet<String> {
        let of_groups = self
            .groups
            .values()
            .flat_map(|group| group.variables.keys().chain(group.of_folders.iter().flat_map(Variables::keys)));
        let of_hosts = self.hosts.values().flat_map(|host| host.variables.keys());
        of_groups.chain(of_hosts).cloned().collect()
    }

    /// Returns `ansible_group_priority`, which orders the groups of one depth.
    fn read_priority(&self, group: &str) -> Option<i64> {
        self.groups.get(group)?.variables.get("ansible_group_priority")?.parse().ok()
    }

    pub fn place_of(&self, host: &str) -> Range<usize> {
        self.hosts.get(host).map_or(0..0, |host| host.place.clone())
    }

    /// Adds the variables that `read` finds for the hosts of a group, and for their groups. It gets the folder and the name.
    pub fn add_files(&mut self, group: &str, mut read: impl FnMut(&str, &str) -> Variables) {
        let hosts: Vec<String> = self.hosts_of(group).into_iter().map(str::to_owned).collect();
        let groups: BTreeSet<String> = hosts.iter().flat_map(|host| self.groups_of(host)).map(str::to_owned).collect();
        for name in groups {
            let variables = read("group_vars", &name);
            self.group(&name).of_folders.push(variables);
        }
        for (name, host) in self.hosts.iter_mut().filter(|(name, _)| hosts.contains(name)) {
            host.variables.extend(read("host_vars", name));
        }
    }

    pub fn variables_of(&self, host: &str) -> Variables {
        let groups: Vec<&Group> = self.groups_of(host).into_iter().filter_map(|name| self.groups.get(name)).collect();
        // Later layers override earlier ones. `all` is the first group, and its files of all folders come before any others.
        let mut layers: Vec<&Variables> = groups.iter().map(|group| &group.variables).collect();
        if let Some((all, others)) = groups.split_first() {
            layers.extend(&all.of_folders);
            for folder in 0..all.of_folders.len() {
                layers.extend(others.iter().filter_map(|group| group.of_folders.get(folder)));
            }
        }
        layers.extend(self.hosts.get(host).map(|host| &host.variables));
        layers.into_iter().flat_map(Variables::clone).collect()
    }

    /// The groups of a host: `all` first, parents before their children, and otherwise by priority and name.
    fn groups_of(&self, host: &str) -> Vec<&str> {
        let mut own: Vec<&str> = self.names().filter(|name| self.hosts_of(name).contains(&host)).collect();
        let mut depths: BTreeMap<&str, usize> = own.iter().map(|name| (*name, usize::from(*name != ALL))).collect();
        // A circle of groups ends with the rounds.
        for (parent, group) in
            (0..own.len()).flat_map(|_| own.iter().filter_map(|name| self.groups.get_key_value(*name)))
        {
            let below = depths.get(parent.as_str()).map_or(0, |depth| depth + 1);
            for child in group.children.iter().filter(|child| *child != ALL) {
                depths.entry(child).and_modify(|depth| *depth = below.max(*depth));
            }
        }
        own.sort_by_key(|name| (depths.get(name).copied(), self.read_priority(name).unwrap_or(1)));
        own
    }
}

fn without_port(pattern: &str) -> (&str, Option<&str>) {
    let is_port = |text: &str| text.parse::<u16>().is_ok();
    let (host, port) = match pattern.rsplit_once(':') {
        _ if pattern.parse::<std::net::Ipv6Addr>().is_ok() => (pattern, None),
        Some((host, port)) if is_port(port) => (host, Some(port)),
        _ => (pattern, None),
    };
    let inner = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    (inner.filter(|inner| inner.parse::<std::net::Ipv6Addr>().is_ok()).unwrap_or(host), port)
}

/// Expands the ranges `[01:10]`, `[a:c]` and `[1:9:2]`.
fn expand(pattern: &str) -> Option<Vec<String>> {
    let mut parts = pattern.split('[');
    let mut names = vec![parts.next()?.to_owned()];
    for part in parts {
        let (range, after) = part.split_once(']')?;
        let (first, rest) = range.split_once(':')?;
        let (last, step) = rest.split_once(':').unwrap_or((rest, "1"));
        let step = step.parse().ok().filter(|step| *step > 0)?;
        let values: Vec<String> = match (first.parse::<u32>(), last.parse::<u32>()) {
            (Ok(from), Ok(to)) => {
                let width = if first.starts_with('0') { first.len().min(20) } else { 0 };
                (from..=to).step_by(step).take(MAX_HOSTS + 1).map(|number| format!("{number:0width$}")).collect()
            }
            _ => (first.parse::<char>().ok()?..=last.parse().ok()?)
                .step_by(step)
                .take(MAX_HOSTS + 1)
                .map(String::from)
                .collect(),
        };
        if !(1..=MAX_HOSTS).contains(&(names.len() * values.len())) || pattern.len() > 300 {
            return None;
        }
        names = names.iter().flat_map(|name| values.iter().map(move |value| format!("{name}{value}{after}"))).collect();
    }
    Some(names)
}
