//! `etcd-ha connect shell`

use crate::cli::certs::export::client_certificate;
use crate::cli::context::Context;
use crate::cli::flags::common::OutputFormat;
use crate::cli::flags::target::Target;
use clap::{Args, ValueEnum};
use common::error::{Error, ExitStatus};
use common::shell::quote;
use hosts::fleet::TaskError;
use model::desired::addresses::endpoints;
use model::inventory::Inventory;
use operations::files::ca_without_client_certificate;
use pki::{self, ClientFiles, ClientName};
use report::{cluster_folder, state_folder};
use serde_json::{Map, Value, json};
use std::path::PathBuf;

/// The variables that etcdctl reads (`etcdctl --help`).
const VARIABLES: [&str; 4] = ["ETCDCTL_ENDPOINTS", "ETCDCTL_CACERT", "ETCDCTL_CERT", "ETCDCTL_KEY"];

/// Print the environment variables for an etcdctl on this machine.
#[derive(Debug, Args)]
#[command(after_help = "Use:
  eval \"$(etcd-ha connect shell -i FILE)\"                    sh, bash, zsh
  etcd-ha connect shell -i FILE --shell fish | source        fish
  eval \"`etcd-ha connect shell -i FILE --shell csh`\"         csh, tcsh")]
pub(crate) struct Shell {
    #[command(flatten)]
    target: Target,
    /// The client certificate to use: `admin`, or the name of one that was issued.
    #[arg(long, default_value = "admin")]
    name: ClientName,
    /// The syntax of this shell.
    #[arg(long, value_enum, default_value_t = Syntax::Sh)]
    shell: Syntax,
    /// Print the commands that unset the variables.
    #[arg(long)]
    unset: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Syntax {
    /// sh, bash, zsh, ksh.
    Sh,
    /// fish.
    Fish,
    /// csh, tcsh.
    Csh,
}

impl Shell {
    pub(crate) fn run(self, context: Context) -> Result<ExitStatus, Error> {
        if !self.unset {
            return self.set(&context);
        }
        context.output.out(&match context.global.output {
            OutputFormat::Json => format!("{}\n", json!({ "v": 1, "unset": VARIABLES })),
            _ => VARIABLES.iter().map(|name| self.shell.unset(name)).collect(),
        })?;
        Ok(ExitStatus::Done)
    }

    fn set(self, context: &Context) -> Result<ExitStatus, Error> {
        let inventory = self.target.load()?;
        let state = state_folder(|name| std::env::var_os(name)).ok_or_else(|| {
            let problem = "there is no folder to keep the client certificate in";
            TaskError::problem(ExitStatus::Failed, problem, "set `XDG_STATE_HOME` or `HOME` to an absolute path")
        })?;
        let only_ca = ca_without_client_certificate(&inventory).map(|ca| std::path::absolute(&ca).unwrap_or(ca));
        let client = inventory.serves_https() && only_ca.is_none();
        let client = client.then(|| client_certificate(context, &inventory, &self.name)).transpose()?;
        let folder = cluster_folder(&state, &inventory.cluster).join("client");
        let files = client.map(|client| pki::write_client_files(&client, &folder)).transpose()?;
        let files = files.or(only_ca.map(|ca| ClientFiles { ca, certificate: PathBuf::new(), key: PathBuf::new() }));
        let values = values(&inventory, files.as_ref());
        let text = match context.global.output {
            OutputFormat::Json => {
                let values: Map<_, _> =
                    values.into_iter().map(|(name, value)| (name.to_owned(), Value::from(value))).collect();
                report::json(
                    &json!({ "v": 1, "cluster": inventory.cluster, "name": self.name.to_string(), "env": values }),
                )
            }
            _ => values.iter().map(|(name, value)| self.shell.set(name, value)).collect(),
        };
        context.output.out(&text)?;
        if context.around.stdout_tty && context.global.output == OutputFormat::Text {
            let call = format!("etcd-ha connect shell -i {}", inventory.shell_path());
            context.output.err(&format!("hint: `{}` sets them in this shell\n", self.shell.usage(&call, &self.name)));
        }
        Ok(ExitStatus::Done)
    }
}

/// Without files, their variables are empty, so that those of another cluster do not stay.
fn values(inventory: &Inventory, files: Option<&ClientFiles>) -> [(&'static str, String); 4] {
    let path = |path: &PathBuf| path.to_string_lossy().into_owned();
    let paths = files.into_iter().flat_map(|files| [&files.ca, &files.certificate, &files.key]).map(path);
    let mut values = std::iter::once(endpoints(&inventory.hosts)).chain(paths);
    VARIABLES.map(|name| (name, values.next().unwrap_or_default()))
}

impl Syntax {
    fn set(self, name: &str, value: &str) -> String {
        match self {
            Self::Sh => format!("export {name}={}\n", quote(value)),
            // `eval` can join the lines, so each one ends with a semicolon.
            Self::Fish => format!("set -gx {name} {};\n", fish(value)),
            Self::Csh => format!("setenv {name} {};\n", csh(value)),
        }
    }

    fn unset(self, name: &str) -> String {
        match self {
            Self::Sh => format!("unset {name}\n"),
            Self::Fish => format!("set -e {name};\n"),
            Self::Csh => format!("unsetenv {name};\n"),
        }
    }

    fn usage(self, call: &str, name: &ClientName) -> String {
        let name = if name.is_admin() { String::new() } else { format!(" --name {name}") };
        match self {
            Self::Sh => format!("eval \"$({call}{name})\""),
            Self::Fish => format!("{call}{name} --shell fish | source"),
            Self::Csh => format!("eval \"`{call}{name} --shell csh`\""),
        }
    }
}

/// Quotes for fish, where a backslash escapes itself and a single quote within single quotes.
fn fish(value: &str) -> String {
    format!("'{}'", value.replace('\\', "\\\\").replace('\'', "\\'"))
}

/// Quotes for csh, which also expands `!` in single quotes.
fn csh(value: &str) -> String {
    quote(value).replace('!', "'\\!'")
}
