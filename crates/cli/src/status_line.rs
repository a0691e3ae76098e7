//! A progress line on standard error: redrawn on a terminal, printed periodically in a log.

use std::time::{Duration, Instant};

use console::Term;

pub struct StatusLine {
    term: Term,
    /// When it was last written, or created.
    last_written: Instant,
    is_visible: bool,
}

impl StatusLine {
    pub fn new() -> StatusLine {
        StatusLine { term: Term::stderr(), last_written: Instant::now(), is_visible: false }
    }

    /// Shows the text, unless the last one is too recent.
    pub fn show(&mut self, text: impl FnOnce() -> String) {
        if !self.term.is_term() && self.last_written.elapsed() > Duration::from_secs(10) {
            eprintln!("{}", text());
            self.last_written = Instant::now();
        } else if self.term.is_term() && self.last_written.elapsed() > Duration::from_millis(100) {
            self.clear();
            eprint!("{}", console::truncate_str(&text(), terminal::view::width().saturating_sub(1), ""));
            self.last_written = Instant::now();
            self.is_visible = true;
        }
    }

    pub fn clear(&mut self) {
        if std::mem::take(&mut self.is_visible) {
            let _ = self.term.clear_line();
        }
    }
}

impl Drop for StatusLine {
    fn drop(&mut self) {
        self.clear();
    }
}
