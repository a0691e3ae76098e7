//! A readiness probe that looks for a text in what a node has printed since its latest start.

use std::fs::File;
use std::io::{BufRead, BufReader, Seek, SeekFrom};
use std::path::PathBuf;

use crate::probe::ProbeError;
use crate::shell;

/// How the testbeds that run by the wall clock mark each start in a log.
const START_MARK: &str = "---- assize: start ";

/// A text that a node prints once it is ready.
pub struct LogProbe {
    /// The node's log.
    pub file: PathBuf,
    /// What one line must contain.
    pub text: String,
}

impl LogProbe {
    /// Looks at the lines after byte `start`, and after the last mark of a start.
    ///
    /// # Errors
    /// If none has the text.
    pub fn check_from(&self, start: u64) -> Result<(), ProbeError> {
        if self.is_logged(start).unwrap_or(false) {
            return Ok(());
        }
        Err(ProbeError::Rejected(format!("it has not logged `{}` since its start", self.text)))
    }

    fn is_logged(&self, start: u64) -> std::io::Result<bool> {
        let mut log = BufReader::new(File::open(&self.file)?);
        log.seek(SeekFrom::Start(start))?;
        let mut is_logged = false;
        for line in log.split(b'\n') {
            let line = line?;
            let line = String::from_utf8_lossy(&line);
            is_logged = !line.contains(START_MARK) && (is_logged || line.contains(&self.text));
        }
        Ok(is_logged)
    }

    /// The same check as a shell command, for a log on another host.
    pub fn as_command(&self) -> String {
        let script =
            r#"index($0, ENVIRON["TEXT"]) { seen = 1 } index($0, ENVIRON["MARK"]) { seen = 0 } END { exit !seen }"#;
        let values =
            [self.text.as_str(), START_MARK, script, &self.file.to_string_lossy()].map(|it| shell::quote_after("", it));
        let [text, mark, script, file] = values;
        format!("TEXT={text} MARK={mark} awk {script} {file}")
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::probe::run_command;

    #[test]
    fn only_a_line_of_the_latest_start_counts() {
        let folder = tempfile::tempdir().unwrap();
        let probe = LogProbe { file: folder.path().join("the log"), text: "it's $up".into() };
        let first = "---- assize: start 1 of n1 ----\nnow it's $up\n";
        let second = format!("{first}---- assize: start 2 of n1 ----\nrecovering\n");
        for (log, is_ready) in [("", false), (first, true), (&second, false), (&format!("{second}it's $up\n"), true)] {
            std::fs::write(&probe.file, log).unwrap();
            assert_eq!(probe.check_from(0).is_ok(), is_ready, "{log}");
            assert_eq!(run_command(&probe.as_command(), Duration::from_secs(9)).is_ok(), is_ready, "{log}");
            assert!(probe.check_from(log.len() as u64).is_err());
        }
    }
}
