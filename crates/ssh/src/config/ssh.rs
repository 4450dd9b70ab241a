//! Runs `ssh -G`.

use std::io;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;

use common::files;
use tokio::process::Command;
use tokio::sync::Semaphore;

use super::options::{Options, Query};
use super::uniform::{files_read, ignores, is_uniform};
use crate::cache::Cache;
use crate::text::printable;
use crate::{ConfigFile, SshError};

/// The maximum size of a file.
const MAX_SIZE: u64 = 4 << 20;

/// The number of `ssh -G` processes at the same time.
const MAX_PROCESSES: usize = 8;

/// A name that no ssh_config mentions (RFC 6761, 6.4).
const UNMENTIONED: &str = "etcd-ha.invalid";

/// The options in ssh_config. Each host is queried once per run.
#[derive(Debug)]
pub(crate) struct SshConfig {
    home: Option<PathBuf>,
    hosts: Cache<Query, Options>,
    /// The options for all hosts, by file. `None` if hosts have different options.
    uniform: Cache<ConfigFile, Option<Options>>,
    general: Cache<ConfigFile, Option<Arc<General>>>,
    permits: Semaphore,
}

/// What `ssh` makes of a host that no file mentions.
#[derive(Debug)]
struct General {
    options: String,
    /// The text of all files that `ssh` has read.
    files: String,
}

impl SshConfig {
    /// `home` has the user's file if `ssh` is not installed.
    pub(crate) fn new(home: Option<PathBuf>) -> Self {
        let permits = Semaphore::new(MAX_PROCESSES);
        Self { home, hosts: Cache::default(), uniform: Cache::default(), general: Cache::default(), permits }
    }

    /// The options that differ from OpenSSH's defaults.
    ///
    /// # Errors
    /// ssh_config is invalid, or it exists and `ssh` is not installed.
    pub(crate) async fn options(&self, query: &Query) -> Result<Options, SshError> {
        self.try_options(query).await.map_err(|why| SshError::config(&query.host, why))
    }

    /// Whether the host has other options than an unknown host.
    pub(crate) async fn mentions(&self, query: &Query) -> Result<bool, SshError> {
        if query.config == ConfigFile::None {
            return Ok(false);
        }
        let general = self.general(&query.config).await.map_err(|why| SshError::config(&query.host, why))?;
        if general.is_some_and(|general| ignores(&general.files, &query.host)) {
            return Ok(false);
        }
        let unmentioned = Query { host: UNMENTIONED.to_owned(), ..query.clone() };
        Ok(self.options(query).await? != self.options(&unmentioned).await?)
    }

    async fn try_options(&self, query: &Query) -> Result<Options, String> {
        if query.config == ConfigFile::None {
            return Ok(Options::default());
        }
        if let Some(options) = self.uniform.get(query.config.clone(), self.uniform_options(&query.config)).await? {
            return Ok(options);
        }
        let mut options = self.query(query).await?.without_defaults(&self.defaults().await?, &query.host);
        // `ssh -G` repeats its arguments.
        if query.user.is_some() {
            options.0.remove("user");
        }
        if query.port.is_some() {
            options.0.remove("port");
        }
        Ok(options)
    }

    /// `None` without `ssh`, or if a file cannot be read.
    async fn general(&self, config: &ConfigFile) -> Result<Option<Arc<General>>, String> {
        let read = async {
            let Some((options, debug)) = self.run(&unmentioned(config.clone()), true).await? else { return Ok(None) };
            let texts: Result<Vec<String>, _> =
                files_read(&debug).into_iter().map(|file| files::text(file.as_ref(), MAX_SIZE)).collect();
            Ok(texts.ok().map(|texts| Arc::new(General { options, files: texts.join("\n") })))
        };
        self.general.get(config.clone(), read).await
    }

    async fn uniform_options(&self, config: &ConfigFile) -> Result<Option<Options>, String> {
        let Some(general) = self.general(config).await?.filter(|general| is_uniform(&general.files)) else {
            return Ok(None);
        };
        Ok(Some(Options::parse(&general.options).without_defaults(&self.defaults().await?, UNMENTIONED)))
    }

    /// The options without any ssh_config.
    async fn defaults(&self) -> Result<Options, String> {
        self.query(&unmentioned(ConfigFile::None)).await
    }

    async fn query(&self, query: &Query) -> Result<Options, String> {
        let options = async {
            match self.run(query, false).await? {
                Some((options, _)) => Ok(Options::parse(&options)),
                None => self.refuse_files_without_ssh(&query.config).map(|()| Options::default()),
            }
        };
        self.hosts.get(query.clone(), options).await
    }

    /// To ignore a file could mean another host, user or host key than the user expects.
    fn refuse_files_without_ssh(&self, config: &ConfigFile) -> Result<(), String> {
        let file = match config {
            ConfigFile::None => None,
            ConfigFile::File(path) => Some(path.clone()),
            ConfigFile::Usual => {
                let own_file = self.home.as_ref().map(|home| home.join(".ssh/config"));
                own_file.into_iter().chain([PathBuf::from("/etc/ssh/ssh_config")]).find(|file| file.exists())
            }
        };
        let Some(file) = file else { return Ok(()) };
        Err(format!(
            "only OpenSSH's `ssh` can read `{}`, and it is not installed; install it, or write `ssh.config: none` to ignore the file",
            file.display()
        ))
    }

    /// Runs `ssh -G`, and returns its stdout and stderr. `None` if `ssh` is not installed.
    async fn run(&self, query: &Query, verbose: bool) -> Result<Option<(String, String)>, String> {
        let _permit = self.permits.acquire().await;
        let mut command = Command::new("ssh");
        match &query.config {
            ConfigFile::Usual => {}
            ConfigFile::File(path) => _ = command.arg("-F").arg(path),
            ConfigFile::None => _ = command.args(["-F", "none"]),
        }
        if verbose {
            command.arg("-v");
        }
        if let Some(user) = &query.user {
            command.args(["-l", user]);
        }
        if let Some(port) = query.port {
            command.args(["-p", &port.to_string()]);
        }
        command.args(["-T", "-G", "--", &query.host]).stdin(Stdio::null()).kill_on_drop(true);
        let output = match command.output().await {
            Ok(output) => output,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error.to_string()),
        };
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        if !output.status.success() {
            let is_error =
                |line: &&str| !line.trim().is_empty() && !line.starts_with("debug1: ") && !line.starts_with("OpenSSH_");
            let errors: Vec<String> = stderr.lines().filter(is_error).map(printable).collect();
            return Err(errors.join("; "));
        }
        Ok(Some((String::from_utf8_lossy(&output.stdout).into_owned(), stderr)))
    }
}

fn unmentioned(config: ConfigFile) -> Query {
    Query { config, host: UNMENTIONED.to_owned(), user: None, port: None }
}
