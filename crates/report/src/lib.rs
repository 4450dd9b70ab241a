//! What the user sees of a run. The engine emits [`Event`]s, and the [`Reporter`] passes them on to its sinks, on a thread
//! of its own: a terminal or a log on stderr, JSON lines on stdout, and the run log in the user's state folder.

mod activity;
mod bar;
pub mod chart;
mod diff;
mod encoder;
mod error;
mod event;
mod json;
mod live;
mod output;
mod pace;
mod plain;
mod reporter;
mod run_log;
mod screen;
mod story;
mod task_name;
mod terminal;
mod throttle;
mod yaml;

pub use activity::Activity;
pub use bar::Bar;
pub use common::text::{
    Style, Symbols, Taming, count, cut, fold, host_names, human_bytes, human_seconds, human_span, json, one_line, pad,
    some_of, table, table_within, visible, whole_seconds, width, without_host, wrap,
};
pub use diff::diff;
pub use error::ReportError;
pub use event::{Event, Outcome, TripPart, Waits};
pub use json::{JsonLines, json_line};
pub use output::Output;
pub use pace::ProgressLines;
pub use plain::Plain;
pub use reporter::{Hold, Reporter, Sink};
pub use run_log::{RunLog, cluster_folder, run_log_path, state_folder};
pub use screen::Surroundings;
pub use story::{Detail, Story, describe_wait};
pub use task_name::TaskName;
pub use terminal::Terminal;
pub use yaml::yaml;
