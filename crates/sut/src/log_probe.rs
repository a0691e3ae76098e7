//! A readiness probe that looks for a text in what a node has printed since its latest start.

use std::fs::File;
use std::io::{BufRead, BufReader, Seek, SeekFrom};
use std::path::PathBuf;

/// How the testbeds that run by the wall clock mark each start in a log.
pub(crate) const START_MARK: &str = "---- assize: start ";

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
    pub fn check_from(&self, start: u64) -> Result<(), String> {
        if self.is_logged(start).unwrap_or(false) {
            return Ok(());
        }
        Err(format!("it has not logged `{}` since its start", self.text))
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
}
