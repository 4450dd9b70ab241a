//! `etcd-ha init`

use crate::cli::context::Context;
use crate::cli::failure::IoFailure;
use crate::cli::flags::change::ChangeFlags;
use clap::Args;
use common::error::{Error, ExitStatus};
use etcd::version;
use model::inventory::NewHost;
use model::inventory::starter::{ExtraKey, build_starter};
use model::inventory::{SCHEMA_FILE, json_schema};
use operations::files::{from_ansible, parse_inventory};
use std::io::Write as _;
use std::path::{Path, PathBuf};

/// Create an inventory for your hosts.
#[derive(Debug, Args)]
pub(super) struct Init {
    /// The cluster's name. With `--from-ansible`, the default is that of the group.
    #[arg(long, value_name = "NAME", required_unless_present = "from_ansible")]
    cluster: Option<String>,
    /// The hosts, as ADDRESS or NAME=ADDRESS; USER@ADDRESS names the user for SSH. The default names are node01, node02, …
    #[arg(long, value_name = "[NAME=]ADDRESS", required_unless_present = "from_ansible", num_args = 1.., value_delimiter = ',')]
    host: Vec<String>,
    /// Take the hosts, SSH settings and `etcd_*` variables from this inventory of Ansible: a file or a folder.
    #[arg(long, value_name = "PATH", conflicts_with = "host")]
    from_ansible: Option<PathBuf>,
    /// Its group with the members. The default is `etcd`, or the only group.
    #[arg(long, value_name = "NAME", requires = "from_ansible", conflicts_with = "host")]
    group: Option<String>,
    /// The user for SSH on the hosts that name none.
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Make commands ask at a terminal before they restart, remove or delete.
    #[arg(long)]
    production: bool,
    /// The file to write; by default the cluster's name with `.yaml`. `-` prints to stdout.
    #[arg(short = 'i', long, alias = "inventory", value_name = "FILE")]
    file: Option<PathBuf>,
    #[command(flatten)]
    change: ChangeFlags,
}

impl Init {
    pub(super) fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let hosts: Vec<NewHost> = (1..).zip(&self.host).map(|(number, text)| new_host(number, text)).collect();
        let imported = self.from_ansible.map(|path| from_ansible(&path, self.group.as_deref())).transpose()?;
        let group = imported.as_ref().map(|imported| &*imported.group).filter(|group| *group != "all");
        let cluster = self.cluster.as_deref().or(group).unwrap_or("etcd");
        let mut hosts = imported.as_ref().map_or(hosts, |imported| imported.hosts.clone());
        if let Some(user) = &self.user {
            for host in &mut hosts {
                host.ssh.entry("user").or_insert_with(|| user.clone());
            }
        }
        let path = self.file.unwrap_or_else(|| PathBuf::from(format!("{cluster}.yaml")));
        let release = version::recommended();
        let mut keys = Vec::new();
        if let Some(imported) = &imported {
            let is_valid = |keys: &[ExtraKey]| {
                parse_inventory(&path, &build_starter(cluster, &hosts, &release, self.production, keys)).is_ok()
            };
            let carried = imported.etcd_variables.carry_over(is_valid);
            for note in imported.notes.iter().chain(&carried.notes) {
                context.output.warn(note);
            }
            keys = carried.keys;
        }
        let text = build_starter(cluster, &hosts, &release, self.production, &keys);
        // Do not write an invalid inventory, and say so where the file is named.
        let unwritten = PathBuf::from(format!("{} (not written)", path.display()));
        let inventory = parse_inventory(&path, &text).or_else(|_| parse_inventory(&unwritten, &text))?;
        if imported.is_some()
            && let Some(host) = hosts.first()
        {
            context.output.err(&advise_adoption(cluster, host));
        }
        if let Some(warning) = version::age_warning(time::OffsetDateTime::now_utc().date()) {
            context.output.warn(&warning);
        }
        if path == Path::new("-") {
            context.output.out(&text)?;
            return Ok(ExitStatus::Done);
        }
        if self.change.dry_run {
            if path.symlink_metadata().is_ok() {
                return Err(cannot_write(&path, std::io::ErrorKind::AlreadyExists.into()).into());
            }
            context.output.show(&format!("would write {}; `--file -` prints its text\n", path.display()))?;
            return Ok(ExitStatus::Done);
        }
        write_new(&path, &text)?;
        let schema = path.with_file_name(SCHEMA_FILE);
        let mut wrote = path.display().to_string();
        if !schema.exists() {
            write_new(&schema, &json_schema())?;
            wrote += &format!(" and {}", schema.display());
        }
        for warning in inventory.warnings.iter().chain(&inventory.warn_of_single_member()).chain(&inventory.advice) {
            context.output.warn(warning);
        }
        context.output.err(&format!(
            "wrote {wrote}\nnext: look through it, then\n  \
             etcd-ha ssh trust -i {path}   # for new hosts\n  \
             etcd-ha check -i {path}\n  \
             etcd-ha deploy -i {path}\n",
            path = inventory.shell_path(),
        ));
        Ok(ExitStatus::Done)
    }
}

/// Points to `adopt`, since Ansible may have set up a cluster on the hosts already.
fn advise_adoption(cluster: &str, host: &NewHost) -> String {
    let mut login = host.ssh.get("address").unwrap_or(&host.address).clone();
    if let Some(user) = host.ssh.get("user") {
        login = format!("{user}@{login}");
    }
    let mut arguments = common::shell::quote(&login).to_string();
    for key in ["port", "jump", "identity"] {
        if let Some(value) = host.ssh.get(key) {
            arguments += &format!(" --{key} {}", common::shell::quote(value));
        }
    }
    format!(
        "if etcd already runs on these hosts, adopt that cluster instead:\n  \
         etcd-ha adopt {arguments} --cluster {cluster} --file {cluster}-adopted.yaml\n"
    )
}

/// Reads `[NAME=][USER@]ADDRESS`.
fn new_host(number: usize, text: &str) -> NewHost {
    let default_name = format!("node{number:02}");
    let (name, login) = text.split_once('=').unwrap_or((&default_name, text));
    let (ssh, address) = match login.rsplit_once('@') {
        Some((user, address)) => ([("user", user.to_owned())].into(), address),
        None => ([].into(), login),
    };
    NewHost { name: name.to_owned(), address: address.to_owned(), ssh }
}

pub(super) fn write_new(path: &Path, text: &str) -> Result<(), IoFailure> {
    let failed = |source| cannot_write(path, source);
    let mut file = std::fs::OpenOptions::new().write(true).create_new(true).open(path).map_err(failed)?;
    file.write_all(text.as_bytes()).map_err(failed)
}

pub(super) fn cannot_write(path: &Path, source: std::io::Error) -> IoFailure {
    let hint = match source.kind() {
        std::io::ErrorKind::AlreadyExists => Some("nothing was overwritten; give another name with --file"),
        std::io::ErrorKind::NotFound => Some("make its folder first"),
        _ => None,
    };
    IoFailure { hint: hint.map(str::to_owned), exit: ExitStatus::Usage, ..IoFailure::writing(path, source) }
}
