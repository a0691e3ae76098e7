//! Undoes the run's changes to the host when this process ends, also by `kill -9`.

use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;

use base::thread::lock;
use testbed::RunTag;

/// Collects commands until its input ends, and runs them. Then it kills the processes that have
/// `$1` in their environment, and removes the folder `$2`.
const SCRIPT: &str = r#"trap '' HUP INT TERM
eval "$(cat)"
for round in 1 2 3 4 5 6 7 8 9 10; do
    found=$(grep -lszxF -e "$1" /proc/[0-9]*/environ | cut -d/ -f3)
    [ "$found" ] || break
    kill -9 $found
done
rm -rf "$2" || { chmod -R u+rwX "$2"; rm -rf "$2"; }"#;

/// A shell whose standard input is a pipe from this process.
pub(super) struct Watchdog(Mutex<Child>);

impl Watchdog {
    pub fn start(tag: &RunTag, folder: &Path) -> io::Result<Watchdog> {
        let (name, value) = tag.variable();
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", SCRIPT, "watchdog", &format!("{name}={value}")]).arg(folder).current_dir("/");
        shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).process_group(0);
        Ok(Watchdog(Mutex::new(shell.spawn()?)))
    }

    /// Registers the command that undoes a change. Call it before the change.
    pub fn on_exit(&self, tool: &str, arguments: &[&str]) -> Result<(), String> {
        let tool = super::command::tool_path(tool);
        let words = [&[tool.as_str()], arguments].concat();
        let line = Vec::from_iter(words.iter().map(|word| sut::shell::quote_after("", word))).join(" ");
        let mut shell = lock(&self.0);
        writeln!(shell.stdin.as_mut().ok_or("the run is over")?, "{line}").map_err(|error| error.to_string())
    }

    /// Cleans up now, and waits for that.
    pub fn finish(&self) {
        // `wait` closes the input first.
        let _ = lock(&self.0).wait();
    }
}
