//! One line of progress on standard error. A terminal shows it in place; a log gets it now and then.

use std::time::{Duration, Instant};

use console::Term;

pub struct StatusLine {
    term: Term,
    /// When it was last written, or created.
    written: Instant,
    is_visible: bool,
}

impl StatusLine {
    pub fn new() -> StatusLine {
        StatusLine { term: Term::stderr(), written: Instant::now(), is_visible: false }
    }

    /// Shows the text, unless the last one is too recent.
    pub fn show(&mut self, text: impl FnOnce() -> String) {
        if !self.term.is_term() && self.written.elapsed() > Duration::from_secs(10) {
            eprintln!("{}", text());
            self.written = Instant::now();
        } else if self.term.is_term() && self.written.elapsed() > Duration::from_millis(100) {
            self.clear();
            let _ = self.term.write_str(&console::truncate_str(&text(), crate::view::width().saturating_sub(1), ""));
            (self.written, self.is_visible) = (Instant::now(), true);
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
