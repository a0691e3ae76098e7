//! A [`LogProbe`] as a shell command, for a log on another host.

use base::escape::shell_word;

use crate::log_probe::{LogProbe, START_MARK};

impl LogProbe {
    /// A command that succeeds if the probe does.
    pub fn as_command(&self) -> String {
        let script =
            r#"index($0, ENVIRON["TEXT"]) { seen = 1 } index($0, ENVIRON["MARK"]) { seen = 0 } END { exit !seen }"#;
        let values = [self.text.as_str(), START_MARK, script, &self.file.to_string_lossy()].map(shell_word);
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
