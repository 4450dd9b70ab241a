//! The scripts that take, check and release the lock of a host.

use super::scripts::{BreakLockScript, LockGuardScript, LockStatusScript, TakeLockScript};
use model::host::RunName;
use serde_json::json;
use std::time::Duration;

/// After this time without input, the host releases the lock.
pub(super) const SILENCE: Duration = Duration::from_secs(60);
/// How long a script of the previous run may continue before it is killed.
pub(super) const AFTERMATH: Duration = Duration::from_secs(3);
/// The exit status of a script whose run has lost the lock. It also prints [`LOST`], since other programs may end with
/// the same status.
pub(super) const LOST_STATUS: i64 = 94;
/// The message of such a script.
pub(super) const LOST: &str = "etcd-ha: the lock is lost";

/// Wraps a user's command for a script, so that processes that it leaves behind do not count as steps of the run. The
/// shell around it keeps the file open that identifies the step.
#[must_use]
pub fn apart(command: &str) -> String {
    format!("(exec 8>&-; {command})")
}

/// The beginning of each script of a run. The next run waits for the end of scripts that `works` marks.
pub(super) fn guard(folder: &str, run: &str, works: bool) -> String {
    let works = if works { "yes" } else { "" };
    let script = LockGuardScript { lock: &folder, run: &run, works: &works, lost: &LOST, lost_status: &LOST_STATUS };
    script.text()
}

/// Takes the lock, prints `taken` or the reason why it failed, and holds the lock.
pub(super) fn take(folder: &str, run: &RunName, again: bool, silence: Duration, aftermath: Duration) -> String {
    let RunName { id, by, command } = run;
    // The host adds the address from which the run connected.
    let json = json!({ "run": id, "by": by, "command": command }).to_string();
    let script = TakeLockScript {
        lock: &folder,
        own: &id,
        head: &json.trim_end_matches('}'),
        again: &if again { "yes" } else { "" },
        silence: &silence.as_secs(),
        aftermath: &aftermath.as_secs(),
    };
    script.text()
}

/// Prints the holder.
pub(super) fn status(folder: &str) -> String {
    LockStatusScript { lock: &folder }.text()
}

/// Takes the lock away from a run.
pub(super) fn release(folder: &str, run: &RunName) -> String {
    BreakLockScript { lock: &folder, run: &run.id }.text()
}

#[cfg(test)]
mod tests {
    use super::*;
    use common::testing::shells;
    use model::host::LockHolder;
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::process::{Child, ChildStdout, Command, Stdio};

    fn run(id: &str) -> RunName {
        RunName { id: id.into(), by: "ada@it's a desk".into(), command: "deploy".into() }
    }

    /// A script that a real shell runs as in `frame.sh`.
    struct Shell {
        child: Child,
        out: BufReader<ChildStdout>,
    }

    impl Shell {
        fn new(shell: &str, script: &str) -> Self {
            let script = format!("(\nset -eu\ntrap 'exit 1' INT TERM PIPE HUP\n{script}\n)\necho \"$?\"\n");
            let mut command = common::testing::command(shell);
            command.args(["-c", &script]).env("SSH_CONNECTION", "10.19.0.1 4 10.19.0.55 22");
            let mut child =
                command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
            let out = BufReader::new(child.stdout.take().unwrap());
            Self { child, out }
        }

        /// A script that holds the lock.
        fn holding(shell: &str, folder: &str, id: &str, again: bool) -> Self {
            let mut holds = Self::new(shell, &take(folder, &run(id), again, SILENCE, AFTERMATH));
            assert_eq!(holds.line(), "taken", "{shell}");
            holds
        }

        fn line(&mut self) -> String {
            let mut line = String::new();
            self.out.read_line(&mut line).unwrap();
            line.trim_end().to_owned()
        }

        /// Ends its stdin, and returns its remaining output.
        fn end(mut self) -> String {
            drop(self.child.stdin.take());
            let mut output = String::new();
            std::io::Read::read_to_string(&mut self.out, &mut output).unwrap();
            self.child.wait().unwrap();
            output
        }
    }

    /// Runs `test` in every installed shell at once, with the shell's name and a lock folder of its own.
    fn in_each_shell(test: impl Fn(&str, &str) + Sync) {
        std::thread::scope(|threads| {
            for shell in shells(&common::testing::SHELLS) {
                let test = &test;
                threads.spawn(move || {
                    let folder = tempfile::tempdir().unwrap();
                    test(shell, &folder.path().join("it's").display().to_string());
                });
            }
        });
    }

    #[test]
    fn one_run_holds_the_lock_and_others_learn_which() {
        in_each_shell(|shell, folder| {
            assert_eq!(Shell::new(shell, &status(folder)).end(), "free\n0\n", "{shell}");
            let guarded = |id: &str| Shell::new(shell, &(guard(folder, id, true) + "echo goes on")).end();
            assert_eq!(guarded("a"), format!("{LOST_STATUS}\n"), "{shell}");

            let mut first = Shell::holding(shell, folder, "a", false);
            for _ in 0..3 {
                first.child.stdin.as_mut().unwrap().write_all(b".").unwrap();
            }
            assert_eq!((guarded("a").as_str(), guarded("b").len()), ("goes on\n0\n", 3), "{shell}");
            for script in [status(folder), take(folder, &run("b"), false, SILENCE, AFTERMATH)] {
                let output = Shell::new(shell, &script).end();
                let holder = LockHolder::of(output.lines().next().unwrap().as_bytes());
                let expected = LockHolder { run: run("a"), from: "10.19.0.1".into(), age: Duration::ZERO };
                let holder = holder.map(|holder| LockHolder { age: Duration::ZERO, ..holder });
                assert_eq!(holder, Some(expected), "{shell} {output}");
            }
            assert_eq!(first.end(), "0\n", "{shell}");
            assert_eq!(Shell::new(shell, &status(folder)).end(), "free\n0\n", "{shell}");
            let next = Shell::holding(shell, folder, "b", false);
            next.end();
        });
    }

    #[test]
    fn a_run_that_lost_the_lock_does_not_get_it_again() {
        in_each_shell(|shell, folder| {
            let first_line = |id: &str, again: bool| {
                let mut shell = Shell::new(shell, &take(folder, &run(id), again, SILENCE, AFTERMATH));
                let line = shell.line();
                shell.end();
                line
            };
            assert_eq!(
                (first_line("a", false).as_str(), first_line("a", true).as_str()),
                ("taken", "taken"),
                "{shell}"
            );
            assert_eq!((first_line("b", false).as_str(), first_line("a", true).as_str()), ("taken", "lost"), "{shell}");
            assert_eq!(first_line("b", true), "taken", "{shell}");
            // After a reboot the lock has no last holder.
            std::fs::remove_file(format!("{folder}/last")).unwrap();
            let held = Shell::holding(shell, folder, "a", true);
            assert_eq!(Shell::new(shell, &release(folder, &run("a"))).end(), "taken away\n0\n", "{shell}");
            for again in [true, false] {
                assert_eq!(first_line("a", again), "lost", "{shell}");
            }
            assert_eq!(first_line("c", false), "taken", "{shell}");
            held.end();
        });
    }

    #[test]
    fn a_run_takes_over_its_own_lock() {
        in_each_shell(|shell, folder| {
            let first = Shell::holding(shell, folder, "a", false);
            let again = Shell::holding(shell, folder, "a", false);
            let guarded = Shell::new(shell, &(guard(folder, "a", true) + "echo goes on")).end();
            assert_eq!(guarded, "goes on\n0\n", "{shell}");
            again.end();
            first.end();
        });
    }

    #[test]
    fn a_released_lock_stops_its_run() {
        in_each_shell(|shell, folder| {
            let first = Shell::holding(shell, folder, "a", false);
            assert_eq!(Shell::new(shell, &release(folder, &run("b"))).end(), "gone\n0\n", "{shell}");
            assert_eq!(Shell::new(shell, &release(folder, &run("a"))).end(), "taken away\n0\n", "{shell}");
            let guarded = Shell::new(shell, &(guard(folder, "a", true) + "echo goes on")).end();
            assert_eq!(guarded, format!("{LOST_STATUS}\n"), "{shell}");
            assert_eq!(Shell::new(shell, &status(folder)).end(), "free\n0\n", "{shell}");
            first.end();
        });
    }

    #[test]
    fn scripts_of_the_previous_run_are_awaited_or_killed() {
        in_each_shell(|shell, folder| {
            let take = |id: &str| Shell::new(shell, &take(folder, &run(id), false, SILENCE, Duration::from_secs(1)));
            let left = |id: &str, step: &str| {
                let mut holds = take(id);
                assert_eq!(holds.line(), "taken", "{shell}");
                let step = format!("{}trap 'echo clears up' EXIT\necho begins\n{step}", guard(folder, id, true));
                let mut step = Shell::new(shell, &step);
                assert_eq!(step.line(), "begins", "{shell}");
                assert_eq!(holds.end(), "0\n", "{shell}");
                step
            };
            // A script that ends in time.
            let mut step = left("a", "sleep 0.5; echo done");
            let mut next = take("b");
            assert_eq!((step.line(), next.line()), ("done".into(), "taken".into()), "{shell}");
            next.end();
            // Scripts that do not: a program of ours, and commands of the user.
            for stuck in ["sleep 60", &apart("sleep 60"), &apart("sh -c '(sleep 60; true) | cat'")] {
                let mut step = left("a", stuck);
                let mut next = take("b");
                assert_eq!(next.line(), "taken", "{shell} {stuck}");
                assert_eq!(step.line(), "clears up", "{shell} {stuck}");
                assert_eq!(step.end(), "1\n", "{shell} {stuck}");
                next.end();
            }
            // A background process of the user's command does not count.
            let mut step = left("a", &format!("{} >/dev/null 2>&1 & echo $!", apart("sleep 3")));
            let background = step.line();
            assert_eq!((step.line(), step.end()), ("clears up".into(), "0\n".into()), "{shell}");
            let mut next = take("b");
            assert_eq!(next.line(), "taken", "{shell}");
            next.end();
            assert!(std::path::Path::new(&format!("/proc/{background}")).exists(), "{shell}");
            // A run does not kill its own scripts after a broken connection.
            let mut step = left("b", "sleep 2; echo done");
            let again = super::take(folder, &run("b"), true, SILENCE, Duration::ZERO);
            let mut again = Shell::new(shell, &again);
            assert_eq!((again.line(), step.line()), ("taken".into(), "done".into()), "{shell}");
            again.end();
        });
    }

    #[test]
    fn a_forged_file_name_does_not_get_a_process_killed() {
        in_each_shell(|shell, folder| {
            let mut victim = Command::new("sleep").arg("60").spawn().unwrap();
            // For this file, `ls -l /proc/*/fd` prints a line as if the victim had the lock's file open.
            let place = tempfile::tempdir().unwrap();
            let forged = format!("{}/a\n/proc/{}/fd:\nx 8 -> {folder}/work", place.path().display(), victim.id());
            std::fs::create_dir_all(std::path::Path::new(&forged).parent().unwrap()).unwrap();
            let _open = std::fs::File::create(&forged).unwrap();

            let holds = Shell::holding(shell, folder, "a", false);
            let mut step = Shell::new(shell, &format!("{}echo begins\nsleep 60", guard(folder, "a", true)));
            assert_eq!((step.line(), holds.end()), ("begins".into(), "0\n".into()), "{shell}");
            let mut next = Shell::new(shell, &take(folder, &run("b"), false, SILENCE, Duration::from_secs(1)));
            assert_eq!((next.line(), step.end()), ("taken".into(), "1\n".into()), "{shell}");
            next.end();
            assert_eq!(victim.try_wait().unwrap(), None, "{shell} has killed another process");
            victim.kill().unwrap();
            victim.wait().unwrap();
        });
    }

    #[test]
    fn the_lock_is_released_after_silence() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path().display().to_string();
        let mut first = Shell::new("sh", &take(&folder, &run("a"), false, Duration::from_secs(1), AFTERMATH));
        assert_eq!(first.line(), "taken");
        // Its stdin stays open, as after a broken connection.
        assert_eq!(first.line(), "0");
        assert_eq!(Shell::new("sh", &status(&folder)).end(), "free\n0\n");
    }
}
