//! The events that the parts of the fleet report.

use report::{Event, Reporter};

/// Reports a warning about a host, or about the controller.
pub(crate) fn warn_about_host(reporter: &Reporter, host_name: &str, message: String) {
    reporter.emit(Event::Warning { host: Some(host_name.to_owned()), message });
}

/// Reports what a task is doing on a host, for a step without a known size.
pub(crate) fn report_progress(reporter: &Reporter, host_name: &str, task: &str, message: &str) {
    reporter.emit(Event::progress(host_name, task, message, None, None));
}
