//! Traces a simulated run: a rolling hash of all events, coverage data and, on request, a readable
//! transcript.

use std::fmt;

use base::{Fingerprint, Time};

/// The record of a run.
#[derive(Clone, Debug)]
pub(crate) struct Trace {
    hash: Fingerprint,
    pub(crate) events: u64,
    pub(crate) level: Transcript,
    lines: Vec<TranscriptLine>,
    covered: Option<Box<EdgeCoverage>>,
    /// The marks that were reached, one bit each.
    pub(crate) marks: u64,
}

/// Which of 2^16 edges were seen, each once.
#[derive(Clone, Debug)]
struct EdgeCoverage {
    bits: [u64; 1024],
    /// Each edge with the time of its first occurrence (ns).
    edges: Vec<(u16, u64)>,
}

/// The level of detail of a transcript.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Transcript {
    /// Nothing, which is fastest.
    #[default]
    Off,
    /// Faults, changes of role, labels, lost messages, operations.
    Story,
    /// Deliveries too, by kind of message.
    Kinds,
    /// Deliveries too, with the whole message, timers and syncs.
    Full,
}

/// One line of a transcript.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TranscriptLine {
    /// When, in simulated time.
    pub at: Time,
    /// The line's text.
    pub text: String,
    pub(crate) kind: LineKind,
}

/// What a line of a transcript reports, for those who condense or draw it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LineKind {
    /// A message has arrived.
    Delivery,
    /// The client with this name has invoked an operation.
    Invocation {
        client: String,
    },
    /// A timer has fired in a replay of steps.
    Timer {
        participant: String,
        timer: String,
    },
    /// Something else that one participant has done, without the participant's name.
    Action(String),
    Other,
}

impl TranscriptLine {
    pub(crate) fn new(at: Time, text: String) -> TranscriptLine {
        TranscriptLine { at, text, kind: LineKind::Other }
    }

    pub(crate) fn from_action(at: Time, participant: &str, action: &str) -> TranscriptLine {
        TranscriptLine { at, text: format!("{participant}: {action}"), kind: LineKind::Action(action.into()) }
    }

    pub(crate) fn from_timer(at: Time, participant: String, timer: String) -> TranscriptLine {
        let text = format!("{participant}: timer {timer} fires");
        TranscriptLine { at, text, kind: LineKind::Timer { participant, timer } }
    }
}

impl fmt::Display for TranscriptLine {
    /// Milliseconds with microsecond digits, then what happened: `1204.017  n1 crashed`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:>10.3}  {}", self.at.0 as f64 / 1e6, self.text)
    }
}

impl Trace {
    pub(crate) fn new(level: Transcript, coverage: bool) -> Self {
        let covered = coverage.then(|| Box::new(EdgeCoverage { bits: [0; 1024], edges: Vec::new() }));
        Trace { hash: Fingerprint::new(), events: 0, level, lines: Vec::new(), covered, marks: 0 }
    }

    #[inline]
    pub(crate) fn event(&mut self, at: Time, words: (u64, u64)) {
        self.events += 1;
        self.hash.word(at.0 ^ words.1.rotate_left(40));
        self.hash.word(words.0);
    }

    pub(crate) fn word(&mut self, word: u64) {
        self.hash.word(word);
    }

    pub(crate) fn hash(&self) -> u64 {
        std::hash::Hasher::finish(&self.hash)
    }

    /// Records an edge between two abstract states.
    #[inline]
    pub(crate) fn cover(&mut self, edge: u64, at: Time) {
        let (edge, Some(covered)) = (edge as u16, &mut self.covered) else { return };
        let word = &mut covered.bits[usize::from(edge >> 6)];
        let bit = 1 << (edge & 63);
        if *word & bit == 0 {
            *word |= bit;
            covered.edges.push((edge, at.0));
        }
    }

    /// Records a mark, which also counts as an edge.
    pub(crate) fn mark(&mut self, mark: u8, at: Time) {
        let bit = 1 << (mark & 63);
        if self.marks & bit == 0 {
            self.marks |= bit;
            self.cover(base::mix(u64::from(mark), 0x3a4b), at);
        }
    }

    /// The covered edges, in order of first occurrence.
    pub(crate) fn edges(&self) -> &[(u16, u64)] {
        self.covered.as_ref().map_or(&[], |covered| &covered.edges)
    }

    #[inline]
    pub(crate) fn records(&self, level: Transcript) -> bool {
        self.level >= level
    }

    pub(crate) fn log(&mut self, at: Time, text: String) {
        self.add_line(TranscriptLine::new(at, text));
    }

    pub(crate) fn add_line(&mut self, line: TranscriptLine) {
        self.lines.push(line);
    }

    pub(crate) fn take_lines(&mut self) -> Vec<TranscriptLine> {
        std::mem::take(&mut self.lines)
    }
}
