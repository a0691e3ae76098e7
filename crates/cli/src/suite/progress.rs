//! Shows the progress of many cases: a line for each that ends, and which are running.

use std::io::{IsTerminal, Write};
use std::time::{Duration, Instant};

use console::style;
use experiments::suite::{CaseRecord, CaseStatus, Progress, show_seconds};
use terminal::output::printable;

/// How often the running cases are shown on a terminal, and after how much silence in a log.
const LIVE_INTERVAL: Duration = Duration::from_millis(200);
const LOG_INTERVAL: Duration = Duration::from_secs(30);

pub struct ProgressView {
    /// Formats a case that has ended, with a counter like `(3/60) `.
    line: fn(&CaseRecord, &str) -> String,
    is_live: bool,
    last_shown: Instant,
}

impl ProgressView {
    pub fn new(line: fn(&CaseRecord, &str) -> String) -> ProgressView {
        ProgressView { line, is_live: std::io::stdout().is_terminal(), last_shown: Instant::now() }
    }

    pub fn show(&mut self, progress: &Progress<'_>) {
        let interval = if self.is_live { LIVE_INTERVAL } else { LOG_INTERVAL };
        match progress {
            Progress::Finished { case, done, total } => self.print(&(self.line)(case, &format!("({done}/{total}) "))),
            Progress::Note(text) => self.print(&printable(text)),
            Progress::Running { jobs, done, total } if self.last_shown.elapsed() >= interval => {
                let jobs: Vec<String> = jobs.iter().map(|(id, time)| format!("{id} {} s", time.as_secs())).collect();
                let line = printable(&format!("running, {done} of {total} done: {}", jobs.join(", ")));
                if self.is_live {
                    print!("\r\x1b[K{}", console::truncate_str(&line, terminal::view::width().saturating_sub(1), "…"));
                    let _ = std::io::stdout().flush();
                } else {
                    println!("{line}");
                }
                self.last_shown = Instant::now();
            }
            _ => {}
        }
    }

    fn print(&mut self, line: &str) {
        self.clear();
        println!("{line}");
        if !self.is_live {
            self.last_shown = Instant::now();
        }
    }

    fn clear(&self) {
        if self.is_live {
            print!("\r\x1b[K");
            let _ = std::io::stdout().flush();
        }
    }
}

impl Drop for ProgressView {
    fn drop(&mut self) {
        self.clear();
    }
}

/// A line as cargo-nextest prints it: `   PASS [  0.4 s] (3/60) raft-kill`.
pub fn case_line(case: &CaseRecord, counter: &str) -> String {
    let label = match case.status {
        _ if case.is_flaky() => style("FLAKY").yellow(),
        CaseStatus::Passed => style("PASS").green(),
        CaseStatus::Failed => style("FAIL").red(),
        CaseStatus::Error => style("ERROR").yellow(),
        _ => style("SKIP").dim(),
    };
    let why = if case.status == CaseStatus::Passed { String::new() } else { format!(": {}", case.headline()) };
    let time = case.seconds.map(show_seconds).unwrap_or_default();
    format!("{:>7} [{time:>6}] {counter}{}", label.bold(), printable(&format!("{}{why}", case.id)))
}
