//! `accept load`: measures what the load engine costs, and tests that known capacities, trends and
//! regressions are found.

use std::time::Instant;

use super::Acceptance;

mod balance;
mod capacity;
mod changes;
mod engine;
mod products;
mod trends;

/// The name of a part, and the function that runs it.
type Part = (&'static str, fn(&mut Acceptance) -> Result<(), String>);

const PARTS: &[Part] = &[
    ("balance", balance::run),
    ("capacity", capacity::run),
    ("changes", changes::run),
    ("engine", engine::run),
    ("products", products::run),
    ("trends", trends::run),
];

/// Runs the parts in turn, or those that are named (`accept load/capacity`).
pub fn run(acceptance: &mut Acceptance) -> Result<(), String> {
    let parts = std::mem::take(&mut acceptance.parts);
    if let Some(unknown) = parts.iter().find(|part| !PARTS.iter().any(|(name, _)| name == part)) {
        return Err(format!(
            "there is no part `{unknown}`; known: {}",
            PARTS.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ")
        ));
    }
    for (name, part) in PARTS.iter().filter(|(name, _)| parts.is_empty() || parts.iter().any(|part| part == name)) {
        eprintln!("\n{name}");
        let began = Instant::now();
        if let Err(error) = part(acceptance) {
            acceptance.miss(format!("{name}: {error}"));
        }
        eprintln!("{name} took {:.0} s", began.elapsed().as_secs_f64());
    }
    Ok(())
}
