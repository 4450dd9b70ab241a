//! Turns the variables of one of Ansible's hosts into a host of ours.

use super::groups::Variables;
use common::units::boolean;
use common::words::{ValueProblem, quoted};
use model::inventory::spellings::name_for;
use model::inventory::starter::NewHost;
use std::net::IpAddr;

/// Keys of `ssh`, and Ansible's names for them, the strongest first.
const SSH_KEYS: [(&str, &[&str]); 3] = [
    ("user", &["ansible_ssh_user", "ansible_user"]),
    ("port", &["ansible_ssh_port", "ansible_port"]),
    ("identity", &["ansible_ssh_private_key_file", "ansible_private_key_file"]),
];

/// Variables with passwords, and the flag that asks for each instead.
const PASSWORDS: [(&str, &[&str]); 2] = [
    ("--ask-pass", &["ansible_password", "ansible_ssh_pass", "ansible_ssh_password"]),
    ("--ask-become-pass", &["ansible_become_password", "ansible_become_pass", "ansible_sudo_pass"]),
];

/// A variable, with the templates resolved that only name another one. Returns the variable's name if it needs Ansible.
pub fn value<'a>(host: &str, variables: &Variables, names: &[&'a str]) -> Result<Option<String>, &'a str> {
    let Some((name, text)) = names.iter().find_map(|name| Some((*name, variables.get(*name)?))) else {
        return Ok(None);
    };
    let mut text = text.clone();
    for _ in 0..8 {
        let Some((before, rest)) = text.split_once("{{") else { break };
        let (inner, after) = rest.split_once("}}").ok_or(name)?;
        let inner =
            if inner.trim() == "inventory_hostname" { host } else { variables.get(inner.trim()).ok_or(name)? };
        text = format!("{before}{inner}{after}");
    }
    let needs_ansible = text.contains("{{") || text.contains("{%") || text.starts_with("$ANSIBLE_VAULT");
    if needs_ansible { Err(name) } else { Ok(Some(text).filter(|text| !text.is_empty())) }
}

pub fn convert(host: &str, variables: &Variables, notes: &mut Vec<String>) -> Result<NewHost, ValueProblem> {
    let required = |names: &[&str]| {
        value(host, variables, names).map_err(|name| {
            let finding = ValueProblem::new(format!("only Ansible can compute `{name}` of this host"));
            finding.help("write its value, or name the hosts with `etcd-ha init --host`")
        })
    };
    let reached = required(&["ansible_ssh_host", "ansible_host"])?.unwrap_or_else(|| host.to_owned());
    // Kubespray and Autobase have these for the members' own network. Autobase also names a host by its address there.
    let is_address = |text: &String| text.parse::<IpAddr>().is_ok();
    let mut own = required(&["etcd_access_address", "access_ip", "ip", "bind_address", "private_ip"])?;
    if let Some(name) = own.take_if(|text| !is_address(text)) {
        notes.push(format!(
            "{} is no IP address, and was left out; check the `address` of {}",
            quoted(&name),
            quoted(host)
        ));
    }
    let address = own.or(Some(host.to_owned()).filter(is_address)).unwrap_or_else(|| reached.clone());
    let name = required(&["etcd_member_name"])?.unwrap_or_else(|| name_for(host));
    let mut new = NewHost { name, address, ssh: Default::default() };
    new.ssh.extend((reached != new.address).then_some(("address", reached)));
    let mut left_out = Vec::new();
    let mut optional =
        |names: &[&'static str]| value(host, variables, names).map_err(|name| left_out.push(name)).ok()?;
    new.ssh.extend(SSH_KEYS.iter().filter_map(|(key, names)| Some((*key, optional(names)?))));
    // Without `ansible_become`, the playbooks may still ask for it, and sudo is the default here.
    match optional(&["ansible_become_method"]).as_deref().map(|method| method.rsplit('.').next().unwrap_or(method)) {
        None | Some("sudo") => {}
        Some("doas") => _ = new.ssh.insert("become", "doas".to_owned()),
        Some(other) => notes.push(format!("etcd-ha becomes root with sudo or doas, and not with {}", quoted(other))),
    }
    if optional(&["ansible_host_key_checking", "ansible_ssh_host_key_checking"]).as_deref().and_then(boolean)
        == Some(false)
    {
        notes.push(HOST_KEYS.to_owned());
    }
    if let Some(other) = optional(&["ansible_connection"]).filter(|way| !way.contains("ssh") && way != "smart") {
        notes.push(format!("etcd-ha reaches {} over SSH, and not by {}", quoted(host), quoted(&other)));
    }
    for name in ["ansible_ssh_args", "ansible_ssh_common_args", "ansible_ssh_extra_args"] {
        let Some(text) = optional(&[name]) else { continue };
        if shlex::split(&text).is_none_or(|words| !take_options(&words, &mut new, notes)) {
            notes.push(format!("a part of `{name}` was left out; put it into ~/.ssh/config, which etcd-ha reads"));
        }
    }
    notes.extend(left_out.into_iter().map(|name| format!("`{name}` was left out: only Ansible can compute it")));
    for (flag, names) in PASSWORDS {
        let given = names.iter().filter(|name| variables.contains_key(**name));
        notes
            .extend(given.map(|name| format!("`{name}` was left out: an inventory has no passwords, so use `{flag}`")));
    }
    for (_, path) in new.ssh.iter_mut().filter(|(key, _)| ["identity", "config"].contains(key)) {
        *path = local_path(path);
    }
    Ok(new)
}

/// Ansible starts a path at the working folder, and we at the inventory's.
fn local_path(path: &str) -> String {
    match ["~", "$HOME/", "${HOME}/", "%d/"].iter().find_map(|home| Some((*home, path.strip_prefix(home)?))) {
        Some(("~", _)) => path.to_owned(),
        Some((_, rest)) => format!("~/{rest}"),
        None => std::path::absolute(path).map_or_else(|_| path.to_owned(), |path| path.display().to_string()),
    }
}

/// A host as a jump host.
pub fn as_jump(host: &NewHost) -> String {
    let (user, port) = (host.ssh.get("user").cloned(), host.ssh.get("port").and_then(|port| port.parse().ok()));
    common::ssh_target::JumpHost { user, host: host.ssh.get("address").unwrap_or(&host.address).clone(), port }
        .to_string()
}

const HOST_KEYS: &str = "host keys are checked, although Ansible does not: `etcd-ha ssh trust` adds them";

/// Takes the options of `ssh` that an inventory has keys for. Returns whether nothing else matters.
fn take_options(words: &[String], host: &mut NewHost, notes: &mut Vec<String>) -> bool {
    let (mut words, mut is_complete) = (words.iter().map(String::as_str), true);
    while let Some(word) = words.next() {
        let (flag, attached) = word.split_at_checked(2).unwrap_or((word, ""));
        let takes_value = ["-o", "-J", "-i", "-F", "-p", "-l"].contains(&flag);
        let text = if takes_value && attached.is_empty() { words.next().unwrap_or_default() } else { attached };
        let (option, value) =
            if flag == "-o" { text.split_once(['=', ' ']).unwrap_or((text, "")) } else { (flag, text) };
        let value = value.trim_start_matches(['=', ' ']);
        let (key, value) = match (&*option.to_ascii_lowercase(), option) {
            ("proxyjump", _) | (_, "-J") => ("jump", value),
            ("identityfile", _) | (_, "-i") => ("identity", value),
            ("user", _) | (_, "-l") => ("user", value),
            ("port", _) | (_, "-p") => ("port", value),
            (_, "-F") => ("config", value),
            ("proxycommand", _) if let Some(jump) = jump_host(value) => ("jump", jump),
            ("stricthostkeychecking" | "userknownhostsfile", _) if boolean(value) != Some(true) => {
                notes.push(HOST_KEYS.to_owned());
                continue;
            }
            ("controlmaster" | "controlpersist" | "controlpath" | "stricthostkeychecking" | "-c", _) => continue,
            _ => {
                is_complete = false;
                continue;
            }
        };
        host.ssh.entry(key).or_insert_with(|| value.to_owned());
    }
    is_complete
}

/// The host in `ssh -W %h:%p HOST`, as people wrote it before `ProxyJump`.
fn jump_host(command: &str) -> Option<&str> {
    let words: Vec<&str> =
        command.split_whitespace().filter(|word| !["-q", "-W", "%h:%p", "[%h]:%p"].contains(word)).collect();
    if let ["ssh", host] = words[..] { command.contains("-W").then_some(host) } else { None }
}
