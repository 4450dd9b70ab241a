//! A progress bar for work that belongs to no play, such as reading a backup.

use super::terminal::{REFRESH, TRANSFERRING, WAITING};
use common::text::one_line;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::sync::{Mutex, PoisonError};

/// Draws on stderr.
#[derive(Debug, Default)]
pub struct Bar(Mutex<Option<ProgressBar>>);

impl Bar {
    /// Shows that `done` of `total` bytes are done. Without a total, it shows only that work goes on.
    pub fn show(&self, what: &str, done: u64, total: u64) {
        let mut shown = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let bar = shown
            .get_or_insert_with(|| ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr_with_hz(REFRESH)));
        if let Ok(style) = ProgressStyle::with_template(if total == 0 { WAITING } else { TRANSFERRING }) {
            bar.set_style(style);
        }
        bar.update(|state| {
            state.set_len(total);
            state.set_pos(done);
        });
        bar.set_message(one_line(what));
    }

    /// Removes the bar, so that something else can be printed.
    pub fn clear(&self) {
        if let Some(bar) = self.0.lock().unwrap_or_else(PoisonError::into_inner).take() {
            bar.finish_and_clear();
        }
    }
}
