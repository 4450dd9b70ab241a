//! Finds how a member differs from those that serve. What differs among those, too, is no clue, and is left out.

use super::StartInputs;
use super::inputs::{Role, shorten_path};
use super::state::{LIMITS, SETTINGS};
use common::text::{cut, one_line, some_of};
use etcd::options::list_option_names;
use model::cluster::HostNode;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The options that each member has for itself, or only for its first start.
const INDIVIDUAL_OPTIONS: [&str; 4] = ["name", "initial-cluster", "initial-cluster-state", "initial-cluster-token"];
/// The maximum width of a value, in columns.
const MAX_VALUE_WIDTH: usize = 80;

/// What is compared, in the order of the list.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Version,
    /// An option that some version of etcd has.
    Option(String),
    /// All other options. Even their names may be words of a password.
    UnknownOptions,
    Limit(String),
    UnitSetting(String),
    /// A variable of the Go runtime.
    Variable(String),
    /// Whether the unit has this drop-in or environment file.
    UnitFile(String),
    /// The file system with the data or the program.
    Mount(&'static str),
    /// The owner and the mode of this path.
    Access(String),
}

impl Subject {
    fn describe(&self) -> String {
        match self {
            Self::Version => "etcd's version".to_owned(),
            Self::Option(name) => format!("the option `{name}`"),
            Self::UnknownOptions => "an option that etcd does not know".to_owned(),
            Self::Limit(name) | Self::UnitSetting(name) => format!("the unit's `{name}`"),
            Self::Variable(name) => format!("the variable `{name}`"),
            Self::UnitFile(path) | Self::Access(path) => path.clone(),
            Self::Mount(content) => format!("the file system with its {content}"),
        }
    }

    /// What it means that a host has no value. `None` if the value is then unknown.
    fn describe_absence(&self) -> Option<&'static str> {
        match self {
            Self::Option(_) | Self::UnknownOptions | Self::Variable(_) => Some("not set"),
            Self::UnitFile(_) => Some("not in use"),
            Self::Version | Self::Limit(_) | Self::UnitSetting(_) | Self::Mount(_) | Self::Access(_) => None,
        }
    }

    /// Whether this value may be shown. A URL may have a login, and after a missing quote, a value has the next lines of its file.
    fn may_show(&self, value: &str) -> bool {
        match self {
            Self::Option(name) => {
                let may_be_secret = ["password", "token", "discovery"].iter().any(|word| name.contains(word));
                let may_have_more =
                    value.contains(['@', '"', '\'']) || value.contains(char::is_whitespace) || value.contains("ETCD_");
                self.describe_absence() == Some(value) || !(may_be_secret || may_have_more)
            }
            Self::UnknownOptions | Self::UnitSetting(_) | Self::Variable(_) => false,
            Self::Version | Self::Limit(_) | Self::UnitFile(_) | Self::Mount(_) | Self::Access(_) => true,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Difference {
    subject: Subject,
    /// The values on the faulty host, and on the first of `serving_hosts`. `None` if they must not be shown.
    values: Option<(String, String)>,
    serving_hosts: Vec<String>,
}

impl Difference {
    pub fn describe(&self) -> String {
        let subject = self.subject.describe();
        let hosts = some_of(&self.serving_hosts);
        match &self.values {
            Some((own, _)) if matches!(self.subject, Subject::UnitFile(_)) => {
                format!("{subject} is {own} here, unlike on {hosts}")
            }
            Some((own, others)) => format!("{subject} is {own}, but {others} on {hosts}"),
            None => format!("{subject} is not as on {hosts}"),
        }
    }

    pub fn to_json(&self) -> Value {
        json!({
            "what": one_line(&self.subject.describe()),
            "value": self.values.as_ref().map(|(own, _)| own),
            "other_value": self.values.as_ref().map(|(_, others)| others),
            "other_hosts": self.serving_hosts,
            "text": one_line(&self.describe()),
        })
    }
}

/// All values of one host that are compared.
struct Profile<'a> {
    node: &'a HostNode<'a>,
    values: BTreeMap<Subject, String>,
    are_options_known: bool,
}

impl<'a> Profile<'a> {
    fn of(node: &'a HostNode<'a>, start: &StartInputs) -> Self {
        let mut values = collect_values_of_unit(start);
        values.extend(collect_values_of_paths(node, start));
        if let Some(version) = start.state.version() {
            values.insert(Subject::Version, version.to_string());
        }
        let options = start.state.read_options();
        let are_options_known = options.is_some();
        for (name, value) in options.unwrap_or_default() {
            if !list_option_names().any(|known| known == name) {
                *values.entry(Subject::UnknownOptions).or_default() += &format!("{name}={value}\n");
            } else if !INDIVIDUAL_OPTIONS.contains(&name.as_str()) {
                values.insert(Subject::Option(name), value);
            }
        }
        for variable in start.state.started.iter().flat_map(|started| &started.variables) {
            if let Some((name, value)) = variable.split_once('=')
                && name.starts_with("GO")
            {
                values.insert(Subject::Variable(name.to_owned()), value.to_owned());
            }
        }
        Self { node, values, are_options_known }
    }

    /// The host's value, or the words for its absence. `None` if it is unknown.
    fn find_value(&self, subject: &Subject) -> Option<&str> {
        if matches!(subject, Subject::Option(_) | Subject::UnknownOptions | Subject::Variable(_))
            && !self.are_options_known
        {
            return None;
        }
        self.values.get(subject).map(String::as_str).or(subject.describe_absence())
    }

    /// The same without the host's own name and addresses, so that it can be compared with that of another host.
    fn find_neutral_value(&self, subject: &Subject) -> Option<String> {
        let value = self.find_value(subject)?;
        if !matches!(subject, Subject::Option(_)) {
            return Some(value.to_owned());
        }
        let host = self.node.host;
        let without_addresses = value.replace(host.peer_address(), "ADDRESS").replace(&host.address, "ADDRESS");
        // A short name may also be a part of other words, so only paths lose it.
        if value.starts_with('/') {
            Some(without_addresses.replace(&host.name, "NAME"))
        } else {
            Some(without_addresses)
        }
    }
}

fn collect_values_of_unit(start: &StartInputs) -> BTreeMap<Subject, String> {
    let mut values = BTreeMap::new();
    let has_unit = !start.state.property("FragmentPath").is_empty() && !start.state.commands.is_empty();
    if !has_unit {
        return values;
    }
    for property in LIMITS.split_whitespace() {
        let value = start.state.list_values(property).join(" ");
        let value = if value.is_empty() { "not set".to_owned() } else { value };
        values.insert(Subject::Limit(name_setting(property)), value);
    }
    for property in SETTINGS.split_whitespace() {
        // systemd prints the elements of a set in any order.
        let words: BTreeSet<&str> =
            start.state.list_values(property).iter().flat_map(|value| value.split(' ')).collect();
        values.insert(Subject::UnitSetting(property.to_owned()), Vec::from_iter(words).join(" "));
    }
    values
}

/// Returns the setting of a unit file that sets this property.
fn name_setting(property: &str) -> String {
    if property == "CPUQuotaPerSecUSec" {
        return "CPUQuota".to_owned();
    }
    property.trim_end_matches("Soft").replace("USec", "Sec")
}

fn collect_values_of_paths(node: &HostNode<'_>, start: &StartInputs) -> BTreeMap<Subject, String> {
    let mut values = BTreeMap::new();
    for (path, entry) in &start.paths.entries {
        if !entry.is_link() {
            values.insert(Subject::Access(shorten_path(node, path)), entry.describe_access());
        }
    }
    for input in &start.inputs {
        if matches!(input.role, Role::DropIn | Role::EnvironmentFile) {
            values.insert(Subject::UnitFile(input.path.clone()), "in use".to_owned());
        }
        let content = match input.role {
            Role::Program => "program",
            Role::Database => "data",
            _ => continue,
        };
        let Some((point, mount)) = start.paths.find_mount_of(&input.path) else { continue };
        let mut value = format!("{} at {point}", mount.file_system);
        if mount.is_read_only {
            value += " (read-only)";
        }
        if mount.forbids_programs {
            value += " (noexec)";
        }
        values.insert(Subject::Mount(content), value);
    }
    values
}

/// Lists the values in which all `serving` members agree with each other, and not with the member on `node`.
pub(super) fn list_differences(
    node: &HostNode<'_>,
    start: &StartInputs,
    serving: &[(HostNode<'_>, &StartInputs)],
) -> Vec<Difference> {
    let own = Profile::of(node, start);
    let others: Vec<Profile<'_>> = serving.iter().map(|(node, start)| Profile::of(node, start)).collect();
    let Some(first_other) = others.first() else { return Vec::new() };
    let serving_hosts: Vec<String> = others.iter().map(|other| other.node.host.name.clone()).collect();
    let subjects: BTreeSet<&Subject> = own.values.keys().chain(first_other.values.keys()).collect();
    let mut differences = Vec::new();
    for subject in subjects {
        let (Some(own_value), Some(other_value)) = (own.find_value(subject), first_other.find_value(subject)) else {
            continue;
        };
        let usual_value = first_other.find_neutral_value(subject);
        let do_others_agree = others.iter().all(|other| other.find_neutral_value(subject) == usual_value);
        if !do_others_agree || own.find_neutral_value(subject) == usual_value || own_value == other_value {
            continue;
        }
        let mut difference =
            Difference { subject: subject.clone(), values: None, serving_hosts: serving_hosts.clone() };
        if subject.may_show(own_value) && subject.may_show(other_value) {
            difference.values = Some((cut(own_value, MAX_VALUE_WIDTH, "…"), cut(other_value, MAX_VALUE_WIDTH, "…")));
            // A value with an address is only that of the first host.
            if usual_value.as_deref() != Some(other_value) {
                difference.serving_hosts.truncate(1);
            }
        }
        differences.push(difference);
    }
    differences
}
