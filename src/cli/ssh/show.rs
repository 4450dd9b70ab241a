//! `etcd-ha ssh show`

use crate::cli::context::Context;
use crate::cli::flags::common::select_hosts;
use crate::cli::flags::target::Target;
use crate::cli::terminal::interrupt;
use clap::Args;
use common::error::{Error, ExitStatus};
use query::route;
use report::table;
use serde_json::json;
use ssh::Route;

/// Show the SSH settings for a host, and the source of each one.
#[derive(Debug, Args)]
pub(crate) struct Show {
    #[command(flatten)]
    target: Target,
    /// A host of the inventory.
    #[arg(value_name = "HOST")]
    host: String,
}

impl Show {
    pub(crate) fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let inventory = self.target.load()?;
        for host in select_hosts(&inventory, std::slice::from_ref(&self.host))? {
            let route = interrupt::run(None, None, |_| route(&host))??;
            let text = if context.is_json() { as_json(&host.name, &route) } else { as_text(&host.name, &route) };
            context.print(&text)?;
        }
        Ok(ExitStatus::Done)
    }
}

/// One table per jump host, then one for the host.
fn as_text(host: &str, route: &Route) -> String {
    let mut text = String::new();
    let jumps = route.settings.len().saturating_sub(1);
    for (index, (name, settings)) in route.settings.iter().enumerate() {
        if index > 0 {
            text.push('\n');
        }
        text += &if index < jumps { format!("jump host {name}\n") } else { format!("host {host}, as `ssh {name}`\n") };
        let rows: Vec<Vec<String>> = settings
            .iter()
            .map(|setting| {
                // Values come last, since those of algorithms are long.
                vec![format!("  {}", setting.keyword), setting.source.to_string(), setting.value.clone()]
            })
            .collect();
        text += &table(&rows);
    }
    text
}

fn as_json(host: &str, route: &Route) -> String {
    let jumps = route.settings.len().saturating_sub(1);
    let line = |(index, (name, settings)): (usize, &(String, Vec<ssh::Setting>))| {
        let settings: Vec<_> = settings
            .iter()
            .map(|setting| {
                json!({
                    "keyword": setting.keyword,
                    "value": setting.value,
                    "source": setting.source.to_string(),
                })
            })
            .collect();
        report::json(&json!({ "v": 1, "host": host, "name": name, "jump": index < jumps, "settings": settings }))
    };
    route.settings.iter().enumerate().map(line).collect()
}
