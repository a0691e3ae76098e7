//! The master's log lines about attempts. A report draws its timeline from them.

use std::fmt;

/// A log line about an attempt: `attempt 1.7 | job 3 | map 2 | n4 | backup`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AttemptEvent<'a> {
    /// The attempt's id.
    pub attempt: &'a str,
    /// The job's number.
    pub job: &'a str,
    /// `map 2` or `reduce 0`.
    pub task: &'a str,
    /// The worker.
    pub node: &'a str,
    /// The first line of an attempt says why it starts: `first`, `backup` or `again`. The second
    /// says how it ends: `done`, `killed`, `lost`, or `failed: ` and the reason.
    pub what: &'a str,
}

impl<'a> AttemptEvent<'a> {
    /// The master logs this when it boots. It has forgotten all attempts.
    pub const BOOT: &'static str = "the master starts";

    /// Reads a line back; `None` if it is about something else.
    pub fn parse(line: &'a str) -> Option<AttemptEvent<'a>> {
        let mut fields = line.strip_prefix("attempt ")?.splitn(5, " | ");
        let attempt = fields.next()?;
        let job = fields.next()?.strip_prefix("job ")?;
        Some(AttemptEvent { attempt, job, task: fields.next()?, node: fields.next()?, what: fields.next()? })
    }
}

impl fmt::Display for AttemptEvent<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let AttemptEvent { attempt, job, task, node, what } = self;
        write!(f, "attempt {attempt} | job {job} | {task} | {node} | {what}")
    }
}
