//! Words what the tests of the fixes for a race have shown.

use crate::engine::text::excerpt;
use crate::recording::fixing::Fix;
use crate::stores::{Constraint, ConstraintRule};

/// Of the candidates that have failed.
const MAX_SHOWN_REJECTIONS: usize = 3;

pub(crate) enum FixOutcome {
    Found(TestedFix),
    NonePassed(Vec<(Fix, Rejection)>),
    /// After an undo, the trial was legal even without a fix.
    NotRepeatable,
    BrokenOff(String),
    SwitchedOff,
}

/// Why a candidate has failed.
pub(crate) enum Rejection {
    RaceRemains,
    LoserNotServed,
    RefusesBoth,
    ChangesSerialRuns,
    RefusesOtherInput,
    BreaksRecording,
    Undecided,
    BrokenOff(String),
}

pub(crate) struct TestedFix {
    pub fix: Fix,
    /// That of a constraint.
    pub statement: String,
    /// The status that the losing request gets, and the same in more words. `None` if both succeed.
    pub refusal: Option<(u16, String)>,
}

impl FixOutcome {
    pub fn lines(&self) -> Vec<String> {
        let line = match self {
            FixOutcome::Found(tested) => return tested.lines(),
            FixOutcome::NonePassed(rejected) => return rejection_lines(rejected),
            FixOutcome::NotRepeatable => {
                "No fix was tried, because the race needs a new start of the application.".into()
            }
            FixOutcome::BrokenOff(why) => format!("The test of fixes has broken off: {}", excerpt(why)),
            FixOutcome::SwitchedOff => {
                "No fix was tried in this run. `assize run` of the saved failure tries them.".into()
            }
        };
        vec![line]
    }
}

fn rejection_lines(rejected: &[(Fix, Rejection)]) -> Vec<String> {
    let heading = match rejected.len() {
        0 => return Vec::new(),
        1 => "One fix was tried, and it did not pass:".into(),
        count => format!("{count} fixes were tried, and none passed:"),
    };
    let line = |(fix, rejection): &(Fix, Rejection)| {
        let attempt = match fix {
            Fix::Constraint(constraint) => purpose(constraint),
            Fix::Lock { table, .. } => format!("lock a row of `{table}`"),
            Fix::Isolation(level) => format!("use the level {}", level.to_lowercase()),
        };
        format!("  {attempt}: {}", rejection.describe())
    };
    let mut lines = Vec::from_iter(rejected.iter().map(line));
    // A table may be locked at its first read and at its last.
    lines.dedup();
    [heading].into_iter().chain(lines.into_iter().take(MAX_SHOWN_REJECTIONS)).collect()
}

impl Rejection {
    fn describe(&self) -> String {
        let reason = match self {
            Rejection::RaceRemains => "the race remains",
            Rejection::LoserNotServed => "one request then gets no response",
            Rejection::RefusesBoth => "both requests then fail",
            Rejection::ChangesSerialRuns => "the requests then behave differently even one after the other",
            Rejection::RefusesOtherInput => "it also refuses a second request that the application accepts",
            Rejection::BreaksRecording => "the recording then no longer replays",
            Rejection::Undecided => "the race could not be repeated with it",
            Rejection::BrokenOff(why) => return excerpt(why),
        };
        reason.into()
    }
}

impl TestedFix {
    fn lines(&self) -> Vec<String> {
        let loser = match &self.refusal {
            Some((500.., answer)) if matches!(self.fix, Fix::Isolation(_)) => {
                format!(
                    "The losing request gets {answer}, until the application repeats a transaction that the database refuses."
                )
            }
            Some((0, _)) => {
                "The losing request gets no response, until the application handles the database's error.".into()
            }
            Some((500.., answer)) => {
                format!("The losing request gets {answer}, until the application handles the database's error.")
            }
            Some((_, answer)) => format!("The losing request gets {answer}."),
            None => "Both requests then get the recorded kind of response.".into(),
        };
        let mut lines = self.suggestion();
        lines.push(format!("  Tested: the race is gone, and the recording still replays. {loser}"));
        lines
    }

    fn suggestion(&self) -> Vec<String> {
        let line = match &self.fix {
            Fix::Constraint(constraint) => format!("{}: {}", purpose(constraint), self.statement),
            Fix::Isolation(level) => {
                format!("begin the transactions of these requests with SET TRANSACTION ISOLATION LEVEL {level}")
            }
            Fix::Lock { table, reads } => {
                let changes = reads.iter().map(|read| format!("add {} to {}", read.clause, read.statement));
                format!(
                    "lock the row of `{table}` when these requests read it: {}",
                    Vec::from_iter(changes).join("; and ")
                )
            }
        };
        vec![format!("Suggestion: {line}")]
    }
}

fn purpose(Constraint { table, rule }: &Constraint) -> String {
    match rule {
        ConstraintRule::Unique { columns, among } => {
            let such = if among.is_empty() { "" } else { " such" };
            format!("allow one{such} row of `{table}` for each `{}`", columns.join("` and `"))
        }
        ConstraintRule::NotNegative { column } => format!("keep `{column}` from falling below zero"),
        ConstraintRule::AtMost { column, limit } => format!("keep `{column}` from rising above `{limit}`"),
    }
}
