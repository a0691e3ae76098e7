//! Undoes the run's changes to the host when this process ends, also by `kill -9`.

use std::io;
use std::path::Path;

use base::escape::shell_word;
use testbed::{RunTag, UndoShell};

/// When the shell exits, this kills the processes that have `$tag` in their environment, and removes
/// `$folder`.
const PRELUDE: &str = r#"clean_up() {
    for round in 1 2 3 4 5 6 7 8 9 10; do
        found=$(grep -lszxF -e "$tag" /proc/[0-9]*/environ | cut -d/ -f3)
        [ "$found" ] || break
        kill -9 $found
    done
    rm -rf "$folder" || { chmod -R u+rwX "$folder"; rm -rf "$folder"; }
}
trap clean_up EXIT"#;

pub(super) struct Watchdog(UndoShell);

impl Watchdog {
    pub fn start(tag: &RunTag, folder: &Path) -> io::Result<Watchdog> {
        let (name, value) = tag.variable();
        let tag = shell_word(&format!("{name}={value}"));
        let folder = shell_word(&folder.to_string_lossy());
        UndoShell::start(&format!("tag={tag}\nfolder={folder}\n{PRELUDE}")).map(Watchdog)
    }

    /// Registers the command that undoes a change. Call it before the change.
    pub fn on_exit(&self, tool: &str, arguments: &[&str]) -> Result<(), String> {
        let tool = super::command::tool_path(tool);
        self.0.on_exit(&[&[tool.as_str()], arguments].concat()).map_err(|error| error.to_string())
    }

    /// Cleans up now, and waits for that.
    pub fn finish(&self) {
        self.0.finish();
    }
}
