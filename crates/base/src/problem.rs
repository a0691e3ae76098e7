//! An expected error that keeps its message and its hint apart, so that nobody has to split a sentence.

use std::fmt;

/// What is wrong, and what to do about it. It is displayed as `message; hint`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// A lower-case fragment that quotes values in backticks.
    pub message: String,
    /// How to fix the problem; may be empty.
    pub hint: String,
}

impl Problem {
    /// A problem with a hint.
    pub fn new(message: impl Into<String>, hint: impl Into<String>) -> Problem {
        Problem { message: message.into(), hint: hint.into() }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        if self.hint.is_empty() { Ok(()) } else { write!(f, "; {}", self.hint) }
    }
}

impl std::error::Error for Problem {}

impl From<String> for Problem {
    fn from(message: String) -> Problem {
        Problem::new(message, "")
    }
}

impl From<&str> for Problem {
    fn from(message: &str) -> Problem {
        Problem::new(message, "")
    }
}

impl From<Problem> for String {
    fn from(problem: Problem) -> String {
        problem.to_string()
    }
}
