//! Errors and warnings about a plan, each with its location and a hint. `annotate-snippets` renders
//! them in the style of rustc.
//!
//! A diagnostic holds its excerpt as a string and is rendered only when it is displayed. So secrets
//! can be redacted before the renderer cuts a long line, which could leave half of one.

use std::fmt;

use annotate_snippets::{AnnotationKind, Level, Renderer, Snippet};

/// Whether a diagnostic is an error or a warning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// The plan cannot be run.
    Error,
    /// The plan can be run, and probably does not do what its author thinks.
    Warning,
}

/// One error or warning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diagnostic {
    /// Error or warning.
    pub severity: Severity,
    /// A lower-case fragment that quotes values in backticks and names the setting.
    pub message: String,
    /// How to fix the problem; may be empty.
    pub help: String,
    /// Its location in the plan.
    pub place: Location,
    /// Set if the error is about a setting or section that no reader knows.
    pub unknown_key: Option<UnknownKey>,
}

/// A key of a plan that no reader knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownKey {
    /// The path of its section.
    pub section: String,
    /// The key itself.
    pub key: String,
    /// Whether the help points to another section, which has such a key.
    pub is_known_elsewhere: bool,
}

/// A span within one line of a plan, or of a `--set` argument.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Location {
    /// The file's name, or `--set`.
    pub file: String,
    /// Counts from 1.
    pub line: usize,
    /// In characters, counts from 1.
    pub column: usize,
    /// The line, without its end; control characters are replaced.
    pub excerpt: String,
    /// The number of underlined characters, at least 1.
    pub width: usize,
}

/// All errors and warnings of a plan. Its `Display` is the text for a terminal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Diagnostics {
    /// In the order of the file, overrides last.
    pub list: Vec<Diagnostic>,
}

impl Diagnostic {
    /// Values from the plan are quoted in messages: they are cut and made printable like the
    /// excerpt.
    pub(crate) fn new(severity: Severity, place: Location, message: &str, help: &str) -> Self {
        let message = cut_for_redaction(message, MAX_MESSAGE_CHARS);
        let help = cut_for_redaction(help, MAX_MESSAGE_CHARS);
        Diagnostic { severity, message, help, place, unknown_key: None }
    }
}

impl Diagnostics {
    /// Whether any diagnostic is an error.
    pub fn has_errors(&self) -> bool {
        self.list.iter().any(|diagnostic| diagnostic.severity == Severity::Error)
    }

    /// The number of diagnostics.
    pub fn len(&self) -> usize {
        self.list.len()
    }

    /// Whether there are no diagnostics.
    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }
}

impl std::error::Error for Diagnostics {}

impl fmt::Display for Diagnostics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, diagnostic) in self.list.iter().enumerate() {
            if i > 0 {
                writeln!(f)?;
            }
            diagnostic.fmt(f)?;
        }
        Ok(())
    }
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Location { file, line, column, excerpt, width } = &self.place;
        // Redaction may have shortened the excerpt, and a missing setting is marked behind its end.
        let offset = |chars| excerpt.char_indices().nth(chars).map_or(excerpt.len(), |(at, _)| at);
        let marked = AnnotationKind::Primary.span(offset(column - 1)..offset(column - 1 + width));
        let level = if self.severity == Severity::Error { Level::ERROR } else { Level::WARNING };
        let snippet = Snippet::source(excerpt).path(file).line_start(*line).annotation(marked);
        let help = (!self.help.is_empty()).then(|| Level::HELP.message(&self.help));
        let report = level.primary_title(&self.message).element(snippet).elements(help);
        writeln!(f, "{}", Renderer::plain().term_width(MAX_EXCERPT_CHARS).render(&[report]))
    }
}

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Severity::Error => "error",
            Severity::Warning => "warning",
        })
    }
}

impl Location {
    /// The part of `start..end` (bytes of `text`) that lies on the line of `start`.
    pub(crate) fn new(file: &str, text: &str, start: usize, end: usize) -> Location {
        let start = floor_char_boundary(text, start);
        let line_start = text[..start].rfind('\n').map_or(0, |at| at + 1);
        let line_end = text[start..].find('\n').map_or(text.len(), |at| start + at);
        let end = floor_char_boundary(text, end).clamp(start, line_end);
        let column = text[line_start..start].chars().count() + 1;
        let width = text[start..end].trim_end_matches('\r').chars().count().clamp(1, MAX_EXCERPT_CHARS);
        let excerpt_chars = (column + width).max(MAX_EXCERPT_CHARS);
        Location {
            file: file.to_owned(),
            line: text[..line_start].matches('\n').count() + 1,
            column,
            excerpt: cut_for_redaction(text[line_start..line_end].trim_end_matches('\r'), excerpt_chars),
            width,
        }
    }
}

/// A longer line is cut after the marked part.
const MAX_EXCERPT_CHARS: usize = 160;

/// A longer message is cut.
const MAX_MESSAGE_CHARS: usize = 600;

/// The printable text, cut after `max_chars`. Its secrets may not be known yet, so the `...` lets redaction find one
/// that was cut.
fn cut_for_redaction(text: &str, max_chars: usize) -> String {
    base::escape::printable_line(&base::text::shortened(text, max_chars))
}

/// The nearest character boundary at or before `at`.
fn floor_char_boundary(text: &str, at: usize) -> usize {
    (0..=at.min(text.len())).rev().find(|&i| text.is_char_boundary(i)).unwrap_or(0)
}
