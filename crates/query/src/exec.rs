//! Runs the user's command on a host.

use super::handle::Hosts;
use crate::queries::describe_missing_record;
use common::error::{self, Error};
use common::shell::quote;
use hosts::fleet::TaskError;
use model::inventory::Host;
use ssh::Said;

/// A shell script that replaces itself with the command.
fn script(command: &[String]) -> String {
    let words: Vec<String> = command.iter().map(|word| quote(word)).collect();
    format!("exec {} </dev/null", words.join(" "))
}

/// How a command ended on a host.
pub enum Status {
    /// The exit code, or 128 plus the number of a signal.
    Exited(u32),
    TimedOut,
    /// The host did not report an exit code.
    Unknown,
    Failed(TaskError),
}

impl Status {
    /// The exit code of `exec`, with the codes of timeout(1) and ssh(1).
    pub fn code(&self) -> u8 {
        match self {
            Self::Exited(code) => u8::try_from(*code).unwrap_or(u8::MAX),
            Self::TimedOut => 124,
            Self::Unknown | Self::Failed(_) => 255,
        }
    }

    pub fn error(&self) -> Option<String> {
        match self {
            Self::Exited(_) => None,
            Self::TimedOut => Some("the command was ended by --timeout".to_owned()),
            Self::Unknown => Some("the host did not report an exit code".to_owned()),
            Self::Failed(error) => Some(error::line(error)),
        }
    }
}

impl Hosts {
    /// Runs a command as root. Once `print` returns false, the command is ended, and that is a success.
    pub async fn exec(
        &self,
        host: &Host,
        command: &[String],
        time_limit: std::time::Duration,
        warn: impl Fn(&str),
        print: impl AsyncFnMut(Said) -> Result<bool, Error>,
    ) -> Result<Status, Error> {
        let mut is_recorded = false;
        let running = async {
            if let Err(error) = self.fleet.connection(host).await {
                return Ok(Status::Failed(error));
            }
            is_recorded = self.record_command_start(host, &warn).await;
            self.run_command(host, command, print).await
        };
        let status = tokio::time::timeout(time_limit, running).await.unwrap_or(Ok(Status::TimedOut))?;
        // Otherwise the host is gone, as after `reboot`, and its history shows no end.
        let has_ended = matches!(status, Status::Exited(_) | Status::TimedOut);
        if is_recorded && has_ended {
            self.record_command_end(host, status.code(), &warn).await;
        }
        Ok(status)
    }

    /// Enters the user's command into the host's history, and returns whether that has worked.
    pub(crate) async fn record_command_start(&self, host: &Host, warn: impl Fn(&str)) -> bool {
        let recorded = self.fleet.recorder.record_command_start(host).await;
        recorded.inspect_err(|error| warn(&describe_missing_record(error))).is_ok()
    }

    pub(crate) async fn record_command_end(&self, host: &Host, code: u8, warn: impl Fn(&str)) {
        if let Err(error) = self.fleet.recorder.record_command_end(host, code).await {
            warn(&describe_missing_record(&error));
        }
    }

    async fn run_command(
        &self,
        host: &Host,
        command: &[String],
        mut print: impl AsyncFnMut(Said) -> Result<bool, Error>,
    ) -> Result<Status, Error> {
        let script = script(command);
        let opened =
            async { Ok::<_, TaskError>(self.fleet.connection(host).await?.stream("run the command", &script).await?) };
        let mut stream = match opened.await {
            Ok(stream) => stream,
            Err(error) => return Ok(Status::Failed(error)),
        };
        loop {
            match stream.next().await {
                Ok(Some(said)) => {
                    if !print(said).await? {
                        return Ok(Status::Exited(0));
                    }
                }
                Ok(None) => return Ok(stream.status().map_or(Status::Unknown, Status::Exited)),
                Err(error) => return Ok(Status::Failed(error.into())),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::script;

    #[test]
    fn quotes_every_word() {
        for (command, expected) in [
            (&["uptime"][..], "exec uptime </dev/null"),
            (&["sh", "-c", "ls /tmp | wc -l"], "exec sh -c 'ls /tmp | wc -l' </dev/null"),
            (&["echo", "", "it's", "$HOME; reboot"], "exec echo '' 'it'\\''s' '$HOME; reboot' </dev/null"),
            (&["-n", "--help"], "exec -n --help </dev/null"),
        ] {
            let command: Vec<String> = command.iter().map(ToString::to_string).collect();
            assert_eq!(script(&command), expected);
        }
    }
}
