//! `etcd-ha man`

use crate::cli::context::Context;
use crate::cli::failure::IoFailure;
use crate::cli::help::find;
use clap::{Args, Command};
use common::error::{Error, ExitStatus};
use std::path::PathBuf;

/// The footer of every page.
const SOURCE: &str = concat!("etcd-ha ", env!("CARGO_PKG_VERSION"));

/// Print a manual page, or write all of them into a folder.
#[derive(Debug, Args)]
#[command(hide = true)]
pub(super) struct Man {
    /// The words of a subcommand. Without them, the page of the whole program is printed.
    #[arg(value_name = "COMMAND", conflicts_with = "dir")]
    command: Vec<String>,
    /// Write all pages into this folder, and create it if necessary: etcd-ha.1, etcd-ha-deploy.1 and so on.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
}

impl Man {
    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let mut parser = (context.parser)();
        parser.build();
        let Some(dir) = self.dir else {
            context.output.out(&page(find(&parser, &self.command, &[])?)?)?;
            return Ok(ExitStatus::Done);
        };
        std::fs::create_dir_all(&dir).map_err(|source| IoFailure::writing(&dir, source))?;
        let (mut commands, mut paths) = (vec![&parser], Vec::new());
        while let Some(command) = commands.pop() {
            let path = dir.join(format!("{}.1", title(command)));
            std::fs::write(&path, page(command)?).map_err(|source| IoFailure::writing(&path, source))?;
            paths.push(format!("{}\n", path.display()));
            commands.extend(command.get_subcommands());
        }
        paths.sort();
        context.output.out(&paths.concat())?;
        Ok(ExitStatus::Done)
    }
}

/// The name of a page, such as `etcd-ha-certs-show`.
fn title(command: &Command) -> &str {
    command.get_display_name().unwrap_or_else(|| command.get_name())
}

/// The page of a command, as roff.
fn page(command: &Command) -> Result<String, IoFailure> {
    let page = clap_mangen::Man::new(command.clone());
    let mut text = Vec::new();
    let rendered = page
        .render_title(&mut text)
        .and_then(|()| page.render_name_section(&mut text))
        .and_then(|()| page.render_synopsis_section(&mut text))
        .and_then(|()| page.render_description_section(&mut text))
        .and_then(|()| page.render_options_section(&mut text))
        .and_then(|()| match command.has_subcommands() {
            true => page.render_subcommands_section(&mut text),
            false => Ok(()),
        });
    rendered.map_err(|source| IoFailure::new("cannot make a manual page", source))?;
    // Without the quotes, the source would be read as the date.
    let head = format!(".TH \"{}\" 1 \"\" \"{SOURCE}\" \"etcd-ha manual\"", title(command));
    let text = String::from_utf8_lossy(&text);
    let lines = text.lines().map(|line| if line.starts_with(".TH ") { head.as_str() } else { line });
    let mut text = lines.flat_map(|line| [line, "\n"]).flat_map(str::chars).map(ascii).collect::<String>();
    text += ".SH \"EXIT STATUS\"\n";
    for status in ExitStatus::ALL {
        let meaning = status.meaning().replace('-', "\\-").replace('`', "\\(ga");
        text += &format!(".TP\n\\fB{}\\fR\n{meaning}\n", status.code());
    }
    Ok(text)
}

/// Escapes characters that roff cannot read in every locale.
fn ascii(c: char) -> String {
    if c.is_ascii() { c.to_string() } else { format!("\\[u{:04X}]", u32::from(c)) }
}
