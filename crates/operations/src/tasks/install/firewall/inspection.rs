//! What a host's firewall does with a port, from the output of `inspect.sh`. That script is too slow for every observation.

use data_encoding::HEXLOWER;
use model::host::OpenPort;
use std::collections::BTreeSet;
use std::net::IpAddr;

/// The longest chain of services that include each other. The limit ends cycles.
const MAX_INCLUDES: usize = 8;
/// The lowest priority of the rich rules of etcd-ha. A refusal with a lower number comes before them.
const FIRST_PRIORITY: i32 = 10_000;

/// The lines that the script has printed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Inspection(pub String);

/// Who reaches a TCP port.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct PortAccess {
    /// A setting of the user that a rule for everyone would override.
    pub limit: Option<String>,
    /// Whether a setting of the user admits everyone.
    pub is_opened_by_user: bool,
    /// A setting of the user that admits every source at one of the member's addresses, so that no list of networks holds there.
    pub opening: Option<String>,
    /// Whether a rule of etcd-ha admits everyone.
    pub is_opened_by_us: bool,
    /// Whether a rule of the user in ufw refuses everyone. Rules that are added later have no effect.
    pub is_refused: bool,
    /// A blocking zone of firewalld in which an earlier release has put a rule for everyone.
    pub opened_blocklist: Option<String>,
}

/// Whether a list such as `80,2379:2380` has the port.
fn has_port(list: &str, port: u16) -> bool {
    list.split(',').any(|range| {
        let range = range.replace("etcd-client", "2379").replace("etcd-server", "2380");
        let (first, last) = range.split_once([':', '-']).unwrap_or((&range, &range));
        matches!((first.parse::<u16>(), last.parse::<u16>()), (Ok(first), Ok(last)) if (first..=last).contains(&port))
    })
}

/// Whether `network`, which may be a single address, has the address.
fn is_within(address: IpAddr, network: &str) -> bool {
    let (first, length) = network.split_once('/').unwrap_or((network, "128"));
    let Ok(length) = length.parse::<u32>() else { return false };
    match (address, first.parse()) {
        (IpAddr::V4(own), Ok(IpAddr::V4(first))) => (own.to_bits() ^ first.to_bits()).leading_zeros() >= length.min(32),
        (IpAddr::V6(own), Ok(IpAddr::V6(first))) => (own.to_bits() ^ first.to_bits()).leading_zeros() >= length,
        _ => false,
    }
}

/// The value after ` NAME=` in a rich rule or an XML tag.
fn attribute<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.split_once(&format!(" {name}=\""))?.1.split('"').next()
}

fn is_tcp_port(text: &str, port: u16) -> bool {
    attribute(text, "protocol") == Some("tcp") && attribute(text, "port").is_some_and(|list| has_port(list, port))
}

/// What a setting of firewalld does with a port, within its zone.
#[derive(PartialEq, Eq)]
enum Effect {
    None,
    Admits,
    Limits,
}

impl Inspection {
    fn lines<'a>(&'a self, key: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.lines().filter_map(move |line| line.strip_prefix(key)?.strip_prefix(' '))
    }

    /// The recorded rules that the firewall lacks now, or would lack after a reboot.
    pub(super) fn missing(&self) -> impl Iterator<Item = OpenPort> {
        self.lines("missing").filter_map(OpenPort::from_record)
    }

    /// The zones that the member's interfaces have only after a reboot, and that other interfaces use now.
    pub(super) fn shared_boot_zones(&self) -> impl Iterator<Item = &str> {
        self.lines("shared-boot-zone")
    }

    /// Whether the firewall's rules are not loaded, although its files say so.
    pub(super) fn is_off(&self) -> bool {
        self.lines("off").any(|when| when == "now")
    }

    pub(super) fn is_off_after_boot(&self) -> bool {
        self.lines("off").any(|when| when == "after-boot")
    }

    /// Whether a rule of ufw with this direction and destination applies to one of the member's addresses.
    fn applies_to_member(&self, direction: &str, destination: &str) -> bool {
        let is_at_interface = match direction.strip_prefix("in_") {
            Some(interface) => self.lines("interface").any(|own| own == interface),
            None => true,
        };
        let mut addresses = self.lines("address").filter_map(|address| address.parse().ok());
        is_at_interface && (destination.ends_with("/0") || addresses.any(|own| is_within(own, destination)))
    }

    /// Notes that the missing rules were added.
    pub(super) fn forget_missing(&mut self) {
        self.0 = self.0.lines().filter(|line| !line.starts_with("missing ")).collect::<Vec<_>>().join("\n");
    }

    pub(super) fn access(&self, port: u16) -> PortAccess {
        let mut access = PortAccess::default();
        if let Some(mark) = self.lines("mark").next() {
            self.read_ufw(port, mark, &mut access);
            self.read_firewalld(port, mark, &mut access);
        }
        access
    }

    fn read_ufw(&self, port: u16, mark: &str, access: &mut PortAccess) {
        let comment = HEXLOWER.encode(mark.as_bytes());
        // The sources of our rules for everyone so far: one for each address family.
        let mut opened = BTreeSet::new();
        // The same for the user's refusals of everyone.
        let mut refused = BTreeSet::new();
        for line in self.lines("tuple") {
            let (rule, own_comment) = line.split_once(" comment=").unwrap_or((line, ""));
            let words: Vec<&str> = rule.split(' ').collect();
            let [action, "tcp" | "any", ports, to, from_port, from, .., direction] = words[..] else { continue };
            let is_incoming = direction.starts_with("in") && direction != "in_lo" && !action.starts_with("route:");
            if !is_incoming || !(has_port(ports, port) || (ports == "any" && from_port == "any")) {
                continue;
            }
            let is_for_all = from.ends_with("/0") && to.ends_with("/0") && from_port == "any" && direction == "in";
            let admits = action.starts_with("allow") || action.starts_with("limit");
            access.is_refused |= !admits && is_for_all;
            if !admits && is_for_all {
                refused.insert(from);
            }
            let direction_in_words = direction.replacen('_', " on ", 1);
            let setting = format!("{action} {direction_in_words} from {from} to {to} port {ports}");
            let admits_every_source = admits && from.ends_with("/0") && !refused.contains(from);
            if admits_every_source && own_comment != comment && self.applies_to_member(direction, to) {
                access.opening.get_or_insert(setting.clone());
            }
            // The first rule that matches decides, and ours are appended.
            let is_overridden = opened.contains(if from.contains(':') { "::/0" } else { "0.0.0.0/0" });
            if own_comment == comment {
                opened.extend(is_for_all.then_some(from));
            } else if admits && is_for_all {
                access.is_opened_by_user = true;
            } else if admits || is_for_all || is_overridden {
                access.limit.get_or_insert(setting);
            }
        }
        access.is_opened_by_us |= !opened.is_empty();
        if !access.is_refused && self.lines("default").any(|policy| policy.contains("ACCEPT")) {
            access.is_opened_by_user = true;
            access.opening.get_or_insert("default allow incoming".to_owned());
        }
        for rule in self.lines("raw").filter(|rule| rule.contains("-p tcp")) {
            let ports = rule.split_whitespace().skip_while(|word| !word.starts_with("--dport")).nth(1);
            if ports.is_some_and(|ports| has_port(ports, port)) {
                access.limit.get_or_insert(rule.to_owned());
                let is_for_some =
                    rule.split_whitespace().any(|word| ["-s", "--source", "-i", "--match-set"].contains(&word));
                if rule.contains("-j ACCEPT") && !is_for_some {
                    access.opening.get_or_insert(rule.to_owned());
                }
            }
        }
    }

    fn read_firewalld(&self, port: u16, mark: &str, access: &mut PortAccess) {
        let [own, by_source, blocking, closed] = ["interface-zone", "source-zone", "blocking-zone", "closed-zone"]
            .map(|key| self.lines(key).collect::<BTreeSet<_>>());
        let services = self.services_with(port);
        let mut limits: Vec<String> = own.intersection(&closed).map(|zone| format!("zone {zone}")).collect();
        let mut admitting = Vec::new();
        let settings = self.lines("zone").filter_map(|line| line.split_once(' '));
        for (zone, setting) in settings.filter(|(zone, _)| own.contains(zone) || by_source.contains(zone)) {
            if !setting.starts_with(mark) {
                if own.contains(zone) && admits_every_source(setting, port, &services) {
                    access.opening.get_or_insert(format!("zone {zone}, {setting}"));
                }
                match effect(setting, port, &services) {
                    Effect::Admits => admitting.push((zone, setting)),
                    Effect::Limits => limits.push(format!("zone {zone}, {setting}")),
                    Effect::None => {}
                }
            } else if is_tcp_port(setting, port) && !setting.contains(" source ") {
                access.is_opened_by_us |= own.contains(zone);
                if blocking.contains(zone) && !own.contains(zone) {
                    access.opened_blocklist = Some(zone.to_owned());
                }
            }
        }
        if let Some((zone, setting)) = admitting.first() {
            if own.is_subset(&admitting.iter().map(|(zone, _)| *zone).collect()) {
                access.is_opened_by_user = true;
                // The opening may last only until the next reload.
                let for_sources = admitting.iter().filter(|(zone, _)| !own.contains(zone));
                limits.extend(for_sources.map(|(zone, setting)| format!("zone {zone}, {setting}")));
            } else {
                limits.push(format!("zone {zone}, {setting}"));
            }
        }
        let for_host: BTreeSet<&str> =
            self.lines("policy").filter_map(|line| line.strip_suffix(" egress-zones: HOST")).collect();
        for (policy, setting) in self.lines("policy").filter_map(|line| line.split_once(' ')) {
            if for_host.contains(policy) && effect(setting, port, &services) != Effect::None {
                limits.push(format!("policy {policy}, {setting}"));
                if self.is_policy_for_zones(policy, &own) && admits_every_source(setting, port, &services) {
                    access.opening.get_or_insert(format!("policy {policy}, {setting}"));
                }
            }
        }
        access.limit = access.limit.take().or(limits.into_iter().next());
    }

    /// Whether a policy of firewalld applies to what arrives in one of these zones.
    fn is_policy_for_zones(&self, policy: &str, zones: &BTreeSet<&str>) -> bool {
        let key = format!("policy {policy} ingress-zones:");
        self.lines(&key).flat_map(str::split_whitespace).any(|zone| zone == "ANY" || zones.contains(zone))
    }

    /// The names of firewalld's services that have the port.
    fn services_with(&self, port: u16) -> BTreeSet<&str> {
        let mut names = BTreeSet::new();
        for _ in 0..MAX_INCLUDES {
            for (name, tag) in self.lines("service").filter_map(|line| line.split_once(' ')) {
                if is_tcp_port(tag, port) || attribute(tag, "service").is_some_and(|other| names.contains(other)) {
                    names.insert(name);
                }
            }
        }
        names
    }
}

/// `services` are those that have the port.
fn effect(setting: &str, port: u16, services: &BTreeSet<&str>) -> Effect {
    let mut words = setting.split_whitespace();
    let admits = match words.next() {
        Some("target:") => words.eq(["ACCEPT"]),
        Some("protocols:") => words.any(|protocol| protocol == "tcp"),
        Some("services:") => words.any(|service| services.contains(service)),
        Some("ports:") => words.filter_map(|word| word.strip_suffix("/tcp")).any(|list| has_port(list, port)),
        Some("rule") => return effect_of_rich_rule(setting, port, services),
        _ => false,
    };
    if admits { Effect::Admits } else { Effect::None }
}

/// Whether a setting of firewalld admits every source. A rich rule with only a family, a destination or a rate does so, too.
fn admits_every_source(setting: &str, port: u16, services: &BTreeSet<&str>) -> bool {
    let words: Vec<&str> = setting.split('"').step_by(2).flat_map(str::split_whitespace).collect();
    match effect(setting, port, services) {
        Effect::Admits => true,
        Effect::Limits => words.contains(&"accept") && !words.contains(&"source"),
        Effect::None => false,
    }
}

fn effect_of_rich_rule(rule: &str, port: u16, services: &BTreeSet<&str>) -> Effect {
    // Every second part is a quoted value, such as the user's prefix for the log.
    let words: Vec<&str> = rule.split('"').step_by(2).flat_map(str::split_whitespace).collect();
    let has_any = |wanted: &[&str]| wanted.iter().any(|word| words.contains(word));
    let names_port = (has_any(&["port"]) && is_tcp_port(rule, port))
        || attribute(rule, "service name").is_some_and(|service| services.contains(service));
    let has_all_ports = attribute(rule, "protocol value") == Some("tcp")
        || !has_any(&["port", "service", "protocol", "icmp-type", "source-port"]);
    if !names_port && !has_all_ports {
        return Effect::None;
    }
    let is_for_some = has_any(&["source", "destination"]);
    if has_any(&["accept"]) {
        return if is_for_some || has_any(&["limit", "family="]) { Effect::Limits } else { Effect::Admits };
    }
    let is_late = attribute(rule, "priority").and_then(|number| number.parse().ok()) >= Some(FIRST_PRIORITY);
    let limits = if is_for_some { is_late } else { names_port };
    if has_any(&["drop", "reject"]) && limits { Effect::Limits } else { Effect::None }
}

#[cfg(test)]
mod tests;
