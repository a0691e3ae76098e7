//! A watchdog that undoes changes to the machine when this process ends, even by `kill -9`.

use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;

use base::thread::lock;

/// A shell that collects commands from a pipe, and runs them when the pipe is closed.
pub struct UndoShell(Mutex<Child>);

impl UndoShell {
    /// Starts the shell. It runs `prelude` at once, which may define functions and set a trap for its exit.
    ///
    /// # Errors
    /// If the shell cannot be started.
    pub fn start(prelude: &str) -> io::Result<UndoShell> {
        let script = format!("trap '' HUP INT TERM\n{prelude}\neval \"$(cat)\"");
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", &script, "watchdog"]).current_dir("/");
        shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).process_group(0);
        Ok(UndoShell(Mutex::new(shell.spawn()?)))
    }

    /// Registers the command that undoes a change. Call it before the change.
    ///
    /// # Errors
    /// If the shell has ended.
    pub fn on_exit(&self, words: &[&str]) -> io::Result<()> {
        let quoted = Vec::from_iter(words.iter().map(|word| sut::shell::quote_after("", word)));
        let line = format!("{}\n", quoted.join(" "));
        let mut shell = lock(&self.0);
        shell.stdin.as_mut().ok_or_else(|| io::Error::other("the run is over"))?.write_all(line.as_bytes())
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
