//! Verifies that an order of register operations proves a given consistency model.

use check_types::models::implies;
use history::Columns;

use super::causes::CausalOrder;
use super::file::Flaw;
use super::guarantees::{self, Knowledge};
use super::register;
use super::traversal::Traversal;
use super::views::{self, View};

/// Why an order does not prove `model`. `None`: it proves the model, or a stronger one.
pub fn flaw(columns: &Columns, order: &[u32], model: &str) -> Option<Flaw> {
    let linearizable = register::flaw(columns, order, |_| true);
    if linearizable.is_none() {
        return (!implies("linearizable", model)).then(|| Flaw::global(format!("no order proves `{model}`")));
    }
    let causes = || CausalOrder::from_order(columns, order);
    let view = |rule| causes().and_then(|causes| each(&causes, order, &mut View::new(&causes, rule))).err();
    let knows = |rule| causes().and_then(|causes| each(&causes, order, &mut Knowledge::new(&causes, rule))).err();
    let causal = |rule| {
        let flaw = view(views::Rule::Convergence).and_then(|_| view(views::Rule::Memory));
        flaw.and_then(|_| knows(rule))
    };
    match model {
        "sequential" => register::sequential(columns, order),
        "causal-convergence" => view(views::Rule::Convergence),
        "causal-memory" => view(views::Rule::Memory),
        "pram" => view(views::Rule::Pram),
        "causal" => causal(guarantees::Rule::Causal),
        "writes-follow-reads" => causal(guarantees::Rule::WritesFollowReads),
        "read-your-writes" => knows(guarantees::Rule::ReadYourWrites),
        "monotonic-reads" => knows(guarantees::Rule::MonotonicReads),
        "monotonic-writes" => knows(guarantees::Rule::MonotonicWrites),
        _ => linearizable,
    }
}

/// Checks what a process may read under some model.
pub(super) trait SessionChecker {
    /// Checks the reads of consecutive sessions as one; `Err` is an impossible operation. What
    /// explains several sessions together explains each of them.
    fn explain(&mut self, sessions: &[u32], walk: &mut Traversal) -> Result<(), u32>;
}

/// Linear per concurrent process and replay.
fn each(causes: &CausalOrder, order: &[u32], reader: &mut impl SessionChecker) -> Result<(), Flaw> {
    let mut walk = Traversal::new(causes);
    let groups = causes.group_sessions();
    let explained = groups.iter().try_for_each(|sessions| cover(causes, sessions, reader, &mut walk));
    explained.map_err(|place| match walk.is_too_long() {
        true => Flaw::global("it takes too long to replay what each process saw"),
        false => Flaw::at(place as usize, order[place as usize], "saw what its process must have known to be replaced"),
    })
}

/// Explains sessions together, and splits them in two where that fails.
fn cover(
    causes: &CausalOrder,
    sessions: &[u32],
    reader: &mut impl SessionChecker,
    walk: &mut Traversal,
) -> Result<(), u32> {
    let Err(place) = reader.explain(sessions, walk) else { return Ok(()) };
    if sessions.len() == 1 || walk.is_too_long() {
        return Err(place);
    }
    let at = sessions.iter().position(|session| *session == causes.session[place as usize]).unwrap_or(0).max(1);
    cover(causes, &sessions[..at], reader, walk)?;
    cover(causes, &sessions[at..], reader, walk)
}
