//! Passes the output of a remote command on to stdout and stderr.

use crate::cli::context::Context;
use bytes::Bytes;
use common::error::Error;
use hosts::fleet::TaskError;
use report::{Output, Taming};
use ssh::Said;
use tokio::task::spawn_blocking;

/// Copies bytes as they are, except that a terminal gets no control sequences.
pub(crate) struct Passthrough {
    output: Output,
    stdout: Option<Taming>,
    stderr: Option<Taming>,
}

impl Passthrough {
    pub fn new(context: &Context) -> Self {
        let filter = |terminal: bool| terminal.then(Taming::default);
        let (stdout, stderr) = (filter(context.around.stdout_tty), filter(context.around.stderr_tty));
        Self { output: context.output.clone(), stdout, stderr }
    }

    /// Writes a piece of output. Returns false once stdout is closed, as by `| head -1`.
    pub async fn write(&mut self, said: Said) -> Result<bool, Error> {
        let filter = |taming: &mut Option<Taming>, bytes: Bytes| match taming {
            Some(taming) => taming.take(&bytes).into(),
            None => bytes,
        };
        let said = match said {
            Said::Out(bytes) => Said::Out(filter(&mut self.stdout, bytes)),
            Said::Err(bytes) => Said::Err(filter(&mut self.stderr, bytes)),
        };
        write(&self.output, said).await
    }
}

/// Writes on a thread of its own, because a pipe that is not read must not block Ctrl-C. Returns false once stdout is
/// closed.
pub(crate) async fn write(output: &Output, said: Said) -> Result<bool, Error> {
    let output = output.clone();
    let written = spawn_blocking(move || match said {
        Said::Out(bytes) => output.pass(&bytes),
        Said::Err(bytes) => {
            output.err_bytes(&bytes);
            Ok(true)
        }
    });
    Ok(written.await.map_err(|_| TaskError::Interrupted)??)
}
