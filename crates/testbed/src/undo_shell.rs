//! A watchdog that undoes changes to the machine when this process ends, even by `kill -9`.

use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;

use base::escape::shell_word;
use base::thread::lock;

/// A shell that collects commands from a pipe, and runs them when the pipe is closed.
pub struct UndoShell(Mutex<Child>);

impl UndoShell {
    /// Starts the shell. It runs `prelude` at once, which may define functions and set a trap for its exit.
    ///
    /// # Errors
    /// If the shell cannot be started.
    pub fn start(prelude: &str) -> io::Result<UndoShell> {
        UndoShell::start_with(prelude, |_| {})
    }

    /// Like [`start`](Self::start). `configure` may set the shell's folder, variables and files.
    ///
    /// # Errors
    /// If the shell cannot be started.
    pub fn start_with(prelude: &str, configure: impl FnOnce(&mut Command)) -> io::Result<UndoShell> {
        let script = format!("trap '' HUP INT TERM\n{prelude}\neval \"$(cat)\"");
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", &script, "watchdog"]).current_dir("/");
        shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).process_group(0);
        configure(&mut shell);
        Ok(UndoShell(Mutex::new(shell.spawn()?)))
    }

    /// Registers the command that undoes a change. Call it before the change.
    ///
    /// # Errors
    /// If the shell has ended.
    pub fn on_exit(&self, words: &[&str]) -> io::Result<()> {
        let quoted = Vec::from_iter(words.iter().map(|word| shell_word(word)));
        let line = format!("{}\n", quoted.join(" "));
        let mut shell = lock(&self.0);
        shell.stdin.as_mut().ok_or_else(|| io::Error::other("the run is over"))?.write_all(line.as_bytes())
    }

    /// Ends the shell without running the commands, because the caller has undone the changes itself.
    pub fn cancel(&self) {
        let _ = lock(&self.0).kill();
        self.finish();
    }

    /// Runs the commands now, and waits for them.
    pub fn finish(&self) {
        // `wait` closes the input first.
        let _ = lock(&self.0).wait();
    }
}

impl Drop for UndoShell {
    fn drop(&mut self) {
        self.finish();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_commands_run_at_the_end_unless_they_are_cancelled() {
        let folder = tempfile::tempdir().unwrap();
        let is_undone = |end: fn(&UndoShell)| {
            let file = folder.path().join("it's a\nfile; $(false)");
            std::fs::write(&file, "").unwrap();
            let shell = UndoShell::start("").unwrap();
            shell.on_exit(&["rm", file.to_str().unwrap()]).unwrap();
            assert!(file.exists());
            end(&shell);
            !file.exists()
        };
        assert_eq!([is_undone(UndoShell::finish), is_undone(UndoShell::cancel)], [true, false]);
    }
}
