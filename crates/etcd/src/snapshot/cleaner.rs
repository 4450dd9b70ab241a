//! Deletes a file when this process ends, also if it is killed.

use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// A shell that waits for the end of its input. In a process group of its own, it gets no signal from the terminal.
#[derive(Debug)]
pub(super) struct Cleaner(Child);

impl Cleaner {
    pub fn of(file: &Path) -> std::io::Result<Self> {
        let mut shell = Command::new("sh");
        shell.args(["-c", r#"read -r _; rm -f -- "$0""#]).arg(file).process_group(0);
        shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().map(Self)
    }
}

impl Drop for Cleaner {
    fn drop(&mut self) {
        // This closes the input first.
        let _ = self.0.wait();
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_file_goes_when_the_pipe_closes() {
        let file = tempfile::Builder::new().prefix("-a $b").tempfile().unwrap();
        let cleaner = super::Cleaner::of(file.path()).unwrap();
        assert!(file.path().exists());
        drop(cleaner);
        assert!(!file.path().exists());
    }
}
