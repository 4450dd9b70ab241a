//! `etcd-ha playbook show`

use crate::cli::context::Context;
use clap::Args;
use common::error::{Error, ExitStatus};
use common::words::nearest;
use hosts::fleet::TaskError;
use operations::playbook::{embedded, names};

/// Print a built-in playbook, as a template for your own.
#[derive(Debug, Args)]
pub(crate) struct Show {
    /// The name of the playbook. Without it, all names are listed.
    name: Option<String>,
}

impl Show {
    pub(crate) fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let text = match self.name {
            None => names().map(|name| format!("{name}\n")).collect(),
            Some(name) => match embedded(&name) {
                Some(text) if names().any(|template| template == name) => text.to_owned(),
                _ => return Err(unknown(&name).into()),
            },
        };
        context.output.out(&text)?;
        Ok(ExitStatus::Done)
    }
}

fn unknown(name: &str) -> TaskError {
    let problem = format!("there is no playbook `{name}`; there are: {}", names().collect::<Vec<_>>().join(", "));
    let hint = nearest(name, names()).map(|near| format!("did you mean `{near}`?"));
    TaskError::Problems { problems: vec![problem], hint, exit: ExitStatus::Usage }
}
