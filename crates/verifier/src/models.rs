//! Verifies that an order of register operations proves a given consistency model.

use history::Columns;
use history::verdicts::models::implies;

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
    let check_view =
        |rule| causes().and_then(|causes| check_all_sessions(&causes, order, &mut View::new(&causes, rule))).err();
    let check_guarantee =
        |rule| causes().and_then(|causes| check_all_sessions(&causes, order, &mut Knowledge::new(&causes, rule))).err();
    let causal = |rule| {
        let flaw = check_view(views::Rule::Convergence).and_then(|_| check_view(views::Rule::Memory));
        flaw.and_then(|_| check_guarantee(rule))
    };
    match model {
        "sequential" => register::sequential(columns, order),
        "causal-convergence" => check_view(views::Rule::Convergence),
        "causal-memory" => check_view(views::Rule::Memory),
        "pram" => check_view(views::Rule::Pram),
        "causal" => causal(guarantees::Rule::Causal),
        "writes-follow-reads" => causal(guarantees::Rule::WritesFollowReads),
        "read-your-writes" => check_guarantee(guarantees::Rule::ReadYourWrites),
        "monotonic-reads" => check_guarantee(guarantees::Rule::MonotonicReads),
        "monotonic-writes" => check_guarantee(guarantees::Rule::MonotonicWrites),
        _ => linearizable,
    }
}

/// Checks what a process may read under some model.
pub(super) trait SessionChecker {
    /// Checks the reads of consecutive sessions as one; `Err` is an impossible operation. What
    /// explains several sessions together explains each of them.
    fn explain(&mut self, sessions: &[u32], traversal: &mut Traversal) -> Result<(), u32>;
}

/// Linear per concurrent process and replay.
fn check_all_sessions(causes: &CausalOrder, order: &[u32], reader: &mut impl SessionChecker) -> Result<(), Flaw> {
    let mut traversal = Traversal::new(causes);
    let groups = causes.group_sessions();
    let explained = groups.iter().try_for_each(|sessions| check_group(causes, sessions, reader, &mut traversal));
    explained.map_err(|position| {
        if traversal.is_too_long() {
            Flaw::global("it takes too long to replay what each process saw")
        } else {
            Flaw::at(position as usize, order[position as usize], "saw what its process must have known to be replaced")
        }
    })
}

/// Explains sessions together, and splits them in two where that fails.
fn check_group(
    causes: &CausalOrder,
    sessions: &[u32],
    reader: &mut impl SessionChecker,
    traversal: &mut Traversal,
) -> Result<(), u32> {
    let Err(position) = reader.explain(sessions, traversal) else { return Ok(()) };
    if sessions.len() == 1 || traversal.is_too_long() {
        return Err(position);
    }
    let at = sessions.iter().position(|session| *session == causes.session[position as usize]).unwrap_or(0).max(1);
    check_group(causes, &sessions[..at], reader, traversal)?;
    check_group(causes, &sessions[at..], reader, traversal)
}
