//! Keeps plans and questions on the screen if stderr is redirected.

use crate::cli::terminal::ask;
use report::Output;
use rustix::fs::{FileType, fstat};
use std::io::{self, IsTerminal as _, Write as _};
use std::time::Duration;

/// The time that `tee` gets to print the plan before the question appears.
const PIPE_DELAY: Duration = Duration::from_millis(200);

fn stderr_is_pipe() -> bool {
    fstat(io::stderr()).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode) == FileType::Fifo)
}

fn write_to_terminal(text: &str) -> io::Result<()> {
    // After `</dev/tty`, stdin is open only for reading.
    ask::terminal()?.write_all(text.as_bytes()).or_else(|_| std::fs::write("/dev/tty", text))
}

/// Prints what a question is about. If stderr is a file, the terminal gets a copy.
pub(crate) fn show_plan(output: &Output, plan: &str) {
    output.err(plan);
    if !io::stderr().is_terminal() && !stderr_is_pipe() {
        _ = write_to_terminal(plan);
    }
}

/// Prints a question on the terminal, since a pipe may hold back a line without an end. Only later input answers it.
pub(super) fn show_question(output: &Output, question: &str) {
    let (facts, question) = question.split_at(question.rfind('\n').map_or(0, |end| end + 1));
    show_plan(output, facts);
    if stderr_is_pipe() {
        std::thread::sleep(PIPE_DELAY);
        _ = write_to_terminal("(The plan went into the pipe. If you do not see it, press Enter to cancel.)\n");
    }
    ask::discard_earlier_input();
    show_prompt(output, question);
}

/// Prints on the terminal, wherever stderr leads.
pub(super) fn show_prompt(output: &Output, prompt: &str) {
    if io::stderr().is_terminal() || write_to_terminal(prompt).is_err() {
        output.err(prompt);
    }
}
