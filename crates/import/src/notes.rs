//! Notes about input that was not translated exactly, and import errors.

use std::fmt;

use base::escape::printable_line;

/// How a part of the input differs from the plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NoteKind {
    /// The plan lacks it.
    NotTranslated,
    /// The plan has something similar.
    Approximate,
    /// Worth knowing; no mistake of the translation.
    Info,
}

/// One thing that the user should know about the translation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// How bad it is.
    pub kind: NoteKind,
    /// The lines of the input that it is about, from 1.
    pub lines: Vec<usize>,
    /// The input is a HAR file on one line, so `lines` has the numbers of its entries.
    pub counts_entries: bool,
    /// What it is. It has no credential and no control character.
    pub message: String,
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            NoteKind::NotTranslated => "not translated",
            NoteKind::Approximate => "approximate",
            NoteKind::Info => "note",
        };
        let mut lines: Vec<String> = self.lines.iter().map(usize::to_string).collect();
        if self.kind == NoteKind::Info && lines.len() > 10 {
            lines.truncate(5);
            lines.push(format!("and {} more", self.lines.len() - 5));
        }
        let units = if self.counts_entries { ["entry", "entries"] } else { ["line", "lines"] };
        write!(f, "{kind}: {} ({} {})", self.message, units[usize::from(lines.len() > 1)], lines.join(", "))
    }
}

/// The notes of an import. Equal messages are one note with several lines.
#[derive(Clone, Debug, Default)]
pub(crate) struct Notes(pub Vec<Note>);

impl Notes {
    pub(crate) fn not_translated(&mut self, line: usize, message: impl Into<String>) {
        self.add(NoteKind::NotTranslated, line, message.into());
    }

    pub(crate) fn approximate(&mut self, line: usize, message: impl Into<String>) {
        self.add(NoteKind::Approximate, line, message.into());
    }

    pub(crate) fn info(&mut self, line: usize, message: impl Into<String>) {
        self.add(NoteKind::Info, line, message.into());
    }

    fn add(&mut self, kind: NoteKind, line: usize, message: String) {
        match self.0.iter_mut().find(|note| note.kind == kind && note.message == message) {
            Some(note) => {
                if let Err(at) = note.lines.binary_search(&line) {
                    note.lines.insert(at, line);
                }
            }
            None => self.0.push(Note { kind, lines: vec![line], counts_entries: false, message }),
        }
    }
}

/// Why a file gives no plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportError {
    /// The line, from 1.
    pub line: usize,
    /// What is wrong.
    pub message: String,
    /// What to do about it.
    pub help: String,
}

impl ImportError {
    pub(crate) fn new(line: usize, message: impl AsRef<str>, help: impl AsRef<str>) -> ImportError {
        ImportError { line, message: printable_line(message.as_ref()), help: printable_line(help.as_ref()) }
    }

    /// The error for an input of more than `limit` bytes.
    pub fn too_large(limit: usize) -> ImportError {
        ImportError::new(1, format!("the file is larger than {} MiB", limit >> 20), "split it, or record less")
    }
}

impl fmt::Display for ImportError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}\n  help: {}", self.line, self.message, self.help)
    }
}

impl std::error::Error for ImportError {}

/// Finds the line of a byte offset.
pub(crate) struct LineIndex(Vec<usize>);

impl LineIndex {
    pub(crate) fn new(text: &str) -> LineIndex {
        LineIndex(text.match_indices('\n').map(|(at, _)| at).collect())
    }

    pub(crate) fn line(&self, offset: usize) -> usize {
        self.0.partition_point(|end| *end < offset) + 1
    }

    /// The index of a text in which no two of these ascending offsets share a line.
    pub(crate) fn separating(&self, offsets: &[usize]) -> LineIndex {
        let shared = offsets.windows(2).filter(|pair| self.line(pair[0]) == self.line(pair[1]));
        let mut ends = Vec::from_iter(shared.map(|pair| pair[1] - 1).chain(self.0.iter().copied()));
        ends.sort_unstable();
        LineIndex(ends)
    }

    /// The offset at which a line begins.
    pub(crate) fn start(&self, line: usize) -> usize {
        line.checked_sub(2).and_then(|at| self.0.get(at)).map_or(0, |end| end + 1)
    }
}
