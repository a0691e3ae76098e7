//! Verifies that an order of register operations proves a given consistency model.

use check_types::models::implies;
use history::Columns;

use super::causes::Causes;
use super::file::Doubt;
use super::guarantees::{self, Known};
use super::register;
use super::views::{self, View};
use super::walk::Walk;

/// Why an order does not prove `model`. `None`: it proves the model, or a stronger one.
pub fn doubt(columns: &Columns, order: &[u32], model: &str) -> Option<Doubt> {
    let linearizable = register::doubt(columns, order, |_| true);
    if linearizable.is_none() {
        return (!implies("linearizable", model)).then(|| Doubt::of_all(format!("no order proves `{model}`")));
    }
    let causes = || Causes::of(columns, order);
    let view = |rule| causes().and_then(|causes| each(&causes, order, &mut View::new(&causes, rule))).err();
    let knows = |rule| causes().and_then(|causes| each(&causes, order, &mut Known::new(&causes, rule))).err();
    let causal = |rule| {
        let doubt = view(views::Rule::Convergence).and_then(|_| view(views::Rule::Memory));
        doubt.and_then(|_| knows(rule))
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
pub(super) trait Reader {
    /// Checks the reads of consecutive sessions as one; `Err` is an impossible operation. What
    /// explains several sessions together explains each of them.
    fn explain(&mut self, sessions: &[u32], walk: &mut Walk) -> Result<(), u32>;
}

/// Linear per concurrent process and replay.
fn each(causes: &Causes, order: &[u32], reader: &mut impl Reader) -> Result<(), Doubt> {
    let mut walk = Walk::new(causes);
    let groups = causes.one_after_another();
    let explained = groups.iter().try_for_each(|sessions| cover(causes, sessions, reader, &mut walk));
    explained.map_err(|place| match walk.is_too_long() {
        true => Doubt::of_all("it takes too long to replay what each process saw"),
        false => {
            Doubt::at(place as usize, order[place as usize], "saw what its process must have known to be replaced")
        }
    })
}

/// Explains sessions together, and splits them in two where that fails.
fn cover(causes: &Causes, sessions: &[u32], reader: &mut impl Reader, walk: &mut Walk) -> Result<(), u32> {
    let Err(place) = reader.explain(sessions, walk) else { return Ok(()) };
    if sessions.len() == 1 || walk.is_too_long() {
        return Err(place);
    }
    let at = sessions.iter().position(|session| *session == causes.session[place as usize]).unwrap_or(0).max(1);
    cover(causes, &sessions[..at], reader, walk)?;
    cover(causes, &sessions[at..], reader, walk)
}
